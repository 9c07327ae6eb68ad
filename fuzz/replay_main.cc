// Runs every file of the given folders through the fuzz target once, as an ordinary test.
// usage: corpus_replay FORMAT FOLDER...
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <string>

// The build renames each target's LLVMFuzzerTestOneInput to Fuzz_<format> and lists the formats.
#define REPOTXN_FUZZ_FORMAT(format) extern "C" int Fuzz_##format(const uint8_t* data, size_t size);
#include "fuzz_formats.inc"
#undef REPOTXN_FUZZ_FORMAT

int main(int argc, char** argv) {
  const std::map<std::string, int (*)(const uint8_t*, size_t)> targets = {
#define REPOTXN_FUZZ_FORMAT(format) {#format, Fuzz_##format},
#include "fuzz_formats.inc"
#undef REPOTXN_FUZZ_FORMAT
  };
  const auto target = argc < 3 ? targets.end() : targets.find(argv[1]);
  if (target == targets.end()) {
    std::fprintf(stderr, "usage: corpus_replay FORMAT FOLDER...\nformats:\n");
    for (const auto& known : targets) std::fprintf(stderr, "  %s\n", known.first.c_str());
    return 2;
  }
  int replayed = 0;
  for (int i = 2; i < argc; ++i) {
    for (const auto& file : std::filesystem::directory_iterator(argv[i])) {
      std::ifstream in(file.path(), std::ios::binary);
      const std::string bytes((std::istreambuf_iterator<char>(in)), std::istreambuf_iterator<char>());
      target->second(reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size());
      ++replayed;
    }
  }
  std::printf("replayed %d inputs\n", replayed);
  return replayed > 0 ? 0 : 1;  // An empty corpus proves nothing.
}
