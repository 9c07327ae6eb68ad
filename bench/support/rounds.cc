#include "bench/support/rounds.h"

#include <benchmark/benchmark.h>

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>


namespace repotxn::bench {
namespace {

// Google Benchmark 1.8 renamed a field and added a unit to a flag. It has no version macro.
template <typename Run>
constexpr bool kHasSkipped = requires(Run run) { run.skipped; };

constexpr const char* kQuickMinimum = kHasSkipped<benchmark::BenchmarkReporter::Run>
                                          ? "--benchmark_min_time=0.05s"
                                          : "--benchmark_min_time=0.05";

template <typename Run>
bool HasFailed(const Run& run) {
  if constexpr (kHasSkipped<Run>) {
    return run.skipped != 0;
  } else {
    return run.error_occurred;
  }
}

[[noreturn]] void Usage(const std::string& why) {
  std::fprintf(
      stderr,
      "%s\noptions: --dir DIR  --quick  --rounds N  --seconds S  --table FILE  --benchmark_...\n",
      why.c_str());
  std::exit(2);
}

double Positive(const std::string& name, const std::string& text) {
  char* end = nullptr;
  const double value = std::strtod(text.c_str(), &end);
  if (end == text.c_str() || *end != '\0' || !(value > 0)) Usage(name + " needs a positive number");
  return value;
}

// Values of every measure of every benchmark, one a round.
using Samples = std::map<std::string, std::map<std::string, std::vector<double>>>;

// Prints as Google Benchmark does, and keeps the values.
class Collector final : public benchmark::ConsoleReporter {
 public:
  explicit Collector(bool is_quiet) : ConsoleReporter(OO_None), is_quiet_(is_quiet) {}

  bool ReportContext(const Context& context) override {
    const bool is_first = std::exchange(is_first_, false);
    return !is_first || is_quiet_ || ConsoleReporter::ReportContext(context);
  }
  void ReportRuns(const std::vector<Run>& runs) override {
    if (is_quiet_ && !HasFailed(runs.front())) {
      GetOutputStream() << '.' << std::flush;
    } else {
      ConsoleReporter::ReportRuns(runs);
    }
    for (const Run& run : runs) {
      if (HasFailed(run)) failed_ = true;
      if (HasFailed(run) || run.run_type != Run::RT_Iteration) continue;
      std::string name = run.run_name.function_name;
      if (!run.run_name.args.empty()) name += "/" + run.run_name.args;
      auto& measures = samples_[name];
      const double seconds = run.real_accumulated_time / static_cast<double>(run.iterations);
      measures[kNanoseconds].push_back(seconds * 1e9);
      measures[kMicroseconds].push_back(seconds * 1e6);
      measures[kMilliseconds].push_back(seconds * 1e3);
      for (const auto& [counter, value] : run.counters) measures[counter].push_back(value.value);
    }
  }
  bool failed() const { return failed_; }
  const Samples& samples() const { return samples_; }

 private:
  const bool is_quiet_;
  Samples samples_;
  bool is_first_ = true;
  bool failed_ = false;
};

std::vector<double> Find(const Samples& samples, const std::string& benchmark,
                         const std::string& measure) {
  const auto found = samples.find(benchmark);
  if (found == samples.end()) return {};
  const auto values = found->second.find(measure);
  return values == found->second.end() ? std::vector<double>() : values->second;
}

nlohmann::json AnswerOfPairs(const Samples& samples, const Question& question) {
  const auto found = samples.find(question.benchmark);
  if (found == samples.end()) return nullptr;
  nlohmann::json answer = {{"question", question.text},       {"unit", question.unit},       {"peer", question.peer},
                           {"benchmark", question.benchmark}, {"detail", question.is_detail}};
  for (const auto& [counter, values] : found->second) answer[counter] = values.front();
  for (const char* of_all_pairs : {kItemsPerSecond, kNanoseconds, kMicroseconds, kMilliseconds}) answer.erase(of_all_pairs);
  answer["runs"] = answer["runs"].get<int>();
  return answer;
}

nlohmann::json Answer(const Samples& samples, const Question& question) {
  if (question.measure == kPairs) return AnswerOfPairs(samples, question);
  const std::vector<double> own = Find(samples, question.benchmark, question.measure);
  const std::vector<double> peer =
      Find(samples, question.peer_benchmark,
           question.peer_measure.empty() ? question.measure : question.peer_measure);
  if (own.empty()) return nullptr;
  nlohmann::json answer = {{"question", question.text}, {"value", Median(own)},
                           {"unit", question.unit},     {"peer", nullptr},
                           {"peer_value", nullptr},     {"ratio", nullptr},
                           {"runs", own.size()},        {"benchmark", question.benchmark}};
  if (!peer.empty()) {
    answer["peer"] = question.peer;
    answer["peer_value"] = Median(peer);
    if (Median(peer) != 0) answer["ratio"] = Median(own) / Median(peer);
    answer["runs"] = std::min(own.size(), peer.size());
  }
  return answer;
}

void PrintSpread(const Samples& samples) {
  std::printf("\nmedian (lowest to highest) over the rounds\n");
  for (const auto& [name, measures] : samples) {
    const auto rate = measures.find(kItemsPerSecond);
    const bool is_rate = rate != measures.end();
    const std::vector<double>& values = is_rate ? rate->second : measures.at(kNanoseconds);
    const auto [low, high] = std::minmax_element(values.begin(), values.end());
    std::printf("  %-52s %12.1f (%.1f to %.1f) %s\n", name.c_str(), Median(values), *low, *high,
                is_rate ? "/s" : "ns");
  }
}

void PrintAnswers(const nlohmann::json& answers) {
  std::printf("\n");
  for (const auto& answer : answers) {
    std::printf("%s: %.1f %s", answer["question"].get<std::string>().c_str(),
                answer["value"].get<double>(), answer["unit"].get<std::string>().c_str());
    if (!answer["peer"].is_null()) {
      std::printf("; %s: %.1f", answer["peer"].get<std::string>().c_str(), answer["peer_value"].get<double>());
    }
    if (!answer["ratio"].is_null()) std::printf("; ratio %.3f", answer["ratio"].get<double>());
    std::printf("\n");
  }
  std::fflush(stdout);
}

}  // namespace

double Median(std::vector<double> values) {
  if (values.empty()) return std::nan("");
  std::sort(values.begin(), values.end());
  const size_t middle = values.size() / 2;
  return values.size() % 2 == 1 ? values[middle] : (values[middle - 1] + values[middle]) / 2;
}

Options ParseOptions(int* argc, char** argv, bool takes_operands) {
  Options options;
  options.quick = std::any_of(argv, argv + *argc,
                              [](const char* word) { return std::string(word) == "--quick"; });
  if (options.quick) {
    // Before the real arguments, which may say otherwise.
    std::string minimum = kQuickMinimum;
    char* words[] = {argv[0], minimum.data(), nullptr};
    int count = 2;
    benchmark::Initialize(&count, words);
  }
  benchmark::Initialize(argc, argv);
  if (const char* directory = std::getenv("REPOTXN_BENCH_DIR")) options.directory = directory;
  for (int i = 1; i < *argc; ++i) {
    const std::string word = argv[i];
    if (word == "--quick") continue;
    if (takes_operands && !word.starts_with('-')) {
      options.operands.push_back(word);
      continue;
    }
    if (i + 1 >= *argc) Usage("unknown argument, or one without its value: " + word);
    const std::string value = argv[++i];
    if (word == "--dir") {
      options.directory = value;
    } else if (word == "--rounds") {
      options.rounds = static_cast<int>(std::min(1000.0, std::max(1.0, Positive(word, value))));
      options.has_rounds = true;
    } else if (word == "--seconds") {
      options.seconds = Positive(word, value);
    } else if (word == "--table") {
      options.table = value;
    } else {
      Usage("unknown argument " + word);
    }
  }
  if (!options.directory.empty()) {
    options.directory = std::filesystem::absolute(options.directory);
    std::filesystem::create_directories(options.directory);
  }
  return options;
}

int RunRounds(const Options& options, const std::vector<Question>& questions) {
  const bool has_pairs = !questions.empty() && questions.front().measure == kPairs;
  Collector collector(/*is_quiet=*/has_pairs);
  // None: what the program needs is not on this machine.
  const int rounds = questions.empty() ? 0 : has_pairs ? 1 : options.rounds;
  for (int round = 1; round <= rounds && !collector.failed(); ++round) {
    if (!has_pairs) std::printf("round %d of %d\n", round, rounds);
    std::fflush(stdout);
    if (benchmark::RunSpecifiedBenchmarks(&collector) == 0) return 1;
  }
  benchmark::Shutdown();

  nlohmann::json answers = nlohmann::json::array();
  for (const Question& question : questions) {
    nlohmann::json answer = Answer(collector.samples(), question);
    if (!answer.is_null()) answers.push_back(std::move(answer));
  }
  if (!has_pairs && !collector.samples().empty()) PrintSpread(collector.samples());
  if (!has_pairs || options.table.empty()) PrintAnswers(answers);
  if (!options.table.empty()) {
    std::ofstream out(options.table);
    out << answers.dump(1) << "\n";
    out.flush();
    if (!out) {
      std::fprintf(stderr, "cannot write %s\n", options.table.c_str());
      return 1;
    }
  }
  return collector.failed() ? 1 : 0;
}

}  // namespace repotxn::bench
