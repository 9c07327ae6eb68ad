// Seeded streams for `git fast-import`, with the shapes that make walks and merges hard.
#ifndef REPOTXN_TESTS_TXN_CALLS_RANDOM_HISTORY_H_
#define REPOTXN_TESTS_TXN_CALLS_RANDOM_HISTORY_H_

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "tests/support/seeded_random.h"

namespace repotxn::testing {

// Commit n is the tip of refs/heads/c<n>, and its parents have lower numbers.
class OddHistory {
 public:
  enum class Clocks : uint8_t { kRight, kEqual, kWrong };

  // Some of them are files at one time and directories at another.
  static std::vector<std::string> Paths() {
    return {"a", "a.b", "a/x", "d/e/f", "d/e/g", "d/e", "d/h", "é/ü", "d/日本語", "z"};
  }

  explicit OddHistory(uint64_t seed) : random_(seed) {}

  // It has several roots, and octopus and criss-cross merges.
  std::string Tangle(size_t commits, Clocks clocks) {
    for (size_t n = 0; n < commits; ++n) {
      std::vector<size_t> parents;
      const uint64_t kind = random_.Below(40);
      for (int left = n == 0 || kind == 0 ? 0 : kind < 4 ? 4 : kind < 18 ? 2 : 1; left-- > 0;) {
        const size_t parent = n - 1 - random_.Below(std::min<size_t>(n, 6));
        if (std::ranges::count(parents, parent) == 0) parents.push_back(parent);
      }
      // A merge often has all files of one parent, at which a log turns.
      Files files = parents.empty() ? Files() : trees_[parents[random_.Below(parents.size())]];
      for (uint64_t changes = random_.Below(3); changes-- > 0;) ChangePath(&files);
      const uint64_t time = clocks == Clocks::kRight   ? n
                            : clocks == Clocks::kEqual ? n / 16
                                                       : random_.Below(50) * 1000;
      Commit(files, parents, time);
    }
    return stream_;
  }

  // The commits 3n + 1 and 3n + 2 are two children of the root 3n. With `changes_paths` they also
  // add, remove and rename files, and otherwise they only edit the lines of one.
  std::string Forks(size_t count, bool changes_paths) {
    for (size_t n = 0; n < count; ++n) {
      // Few different lines make a match ambiguous, and very few make Git change its algorithm.
      constexpr uint64_t kAlphabets[] = {2, 4, 8, 20, 1000};
      alphabet_ = kAlphabets[random_.Below(5)];
      Files base = {{"z", NewFile(random_.Below(10) == 0 ? 200 : 40)}};
      for (int left = changes_paths ? 8 : 0; left-- > 0;) PutNewFile(&base);
      Commit(base, {}, 0);
      Files shared = base;
      if (random_.Below(4) == 0) EditLines(&shared.begin()->second);
      for (int side = 0; side < 2; ++side) {
        Files files = shared;
        for (uint64_t changes = 1 + random_.Below(3); changes-- > 0;) {
          if (files.empty() || (changes_paths && random_.Below(2) == 0)) {
            ChangePath(&files);
          } else {
            EditLines(&AnyFile(&files)->second);
          }
        }
        Commit(files, {3 * n}, 1);
      }
    }
    return stream_;
  }

  // The branch main has `count` merges of two lines of commits. The second has empty commits,
  // reverts and changes that the first has too. Some files are binary or have merge attributes.
  std::string Branches(size_t count) {
    std::vector<size_t> parents;
    for (size_t n = 0; n < count; ++n) {
      alphabet_ = random_.Below(3) == 0 ? 8 : 1000;
      Files base = {{"z", NewFile(60)}};
      for (int left = 6; left-- > 0;) PutNewFile(&base);
      if (random_.Below(3) == 0) PutAttributes(&base);
      const size_t root = Commit(base, parents, trees_.size());
      size_t ours = root, theirs = root;
      for (uint64_t left = 1 + random_.Below(3); left-- > 0;) {
        Files files = trees_[ours];
        for (uint64_t changes = 1 + random_.Below(3); changes-- > 0;) ChangeAnything(&files);
        ours = Commit(files, {ours}, trees_.size());
      }
      for (uint64_t left = 1 + random_.Below(7); left-- > 0;) {
        Files files = trees_[theirs];
        if (const uint64_t kind = random_.Below(12); kind == 0) {
          files = base;
        } else if (kind < 3) {
          // It takes over what the other side's first commit did to a file.
          for (const auto& [path, file] : trees_[root + 1]) {
            if (base.contains(path) && base[path] == file) continue;
            Put(&files, path, file);
            break;
          }
        } else if (kind > 3) {
          ChangeAnything(&files);
        }
        theirs = Commit(files, {theirs}, trees_.size());
      }
      parents = {Commit(base, {ours, theirs}, trees_.size())};
    }
    return absl::StrCat(stream_, "reset refs/heads/main\nfrom :", trees_.size(), "\n");
  }

 private:
  struct File {
    std::vector<std::string> lines;
    std::string mode = "100644";
    bool ends_in_newline = true;

    bool operator==(const File&) const = default;
  };
  using Files = std::map<std::string, File>;

  std::string AnyPath() { return Paths()[random_.Below(Paths().size())]; }
  Files::iterator AnyFile(Files* files) {
    return std::next(files->begin(), static_cast<int>(random_.Below(files->size())));
  }
  std::string AnyLine() {
    const uint64_t number = random_.Below(alphabet_);
    return number == 0 ? "" : absl::StrCat(number % 3 == 0 ? "  " : "", "line ", number);
  }
  File NewFile(uint64_t lines_max) {
    File file;
    for (uint64_t n = random_.Below(lines_max); n-- > 0;) file.lines.push_back(AnyLine());
    return file;
  }

  static void Put(Files* files, const std::string& path, const File& file) {
    std::erase_if(*files, [&](const auto& each) {
      return each.first.starts_with(path + "/") || path.starts_with(each.first + "/");
    });
    (*files)[path] = file;
  }

  void PutNewFile(Files* files) {
    // Compilers evaluate arguments in different orders, and a seed must give one history.
    const std::string path = AnyPath();
    Put(files, path, NewFile(20));
  }

  void ChangePath(Files* files) {
    const uint64_t kind = files->empty() ? 0 : random_.Below(8);
    if (kind < 3) return PutNewFile(files);
    const auto file = AnyFile(files);
    if (kind == 3) {
      file->second.mode = random_.Below(4) == 0 ? "120000" : "100755";
    } else if (kind == 4) {
      files->erase(file);
    } else if (kind == 5) {
      Put(files, AnyPath(), files->extract(file).mapped());
    } else if (kind == 6) {
      // It renames the directory d.
      for (const auto& [path, moved] : Files(*files)) {
        if (path.starts_with("d/") && files->erase(path) > 0) Put(files, "m" + path, moved);
      }
    } else {
      EditLines(&file->second);
    }
  }

  void PutAttributes(Files* files) {
    const char* const texts[] = {"z merge=union",
                                 "* merge=union",
                                 "z -merge",
                                 "h binary",
                                 "[attr]both merge=union\n? both",
                                 "other merge=union"};
    const std::string path = random_.Below(4) == 0 ? "d/.gitattributes" : ".gitattributes";
    Put(files, path, {{texts[random_.Below(std::size(texts))]}});
  }

  void ChangeAnything(Files* files) {
    const uint64_t kind = random_.Below(24);
    if (kind < 6 || files->empty()) return ChangePath(files);
    if (kind == 6) return PutAttributes(files);
    // The sides often meet in the last file.
    File& file = kind % 2 == 0 ? files->rbegin()->second : AnyFile(files)->second;
    if (kind < 9) return file.lines.push_back(std::string(1, '\0'));
    EditLines(&file);
  }

  void EditLines(File* file) {
    std::vector<std::string>& lines = file->lines;
    const auto at = [&](size_t line) { return lines.begin() + static_cast<int>(line); };
    const size_t begin = random_.Below(lines.size() + 1);
    const size_t end = std::min(lines.size(), begin + random_.Below(4));
    const std::vector<std::string> block(at(begin), at(end));
    const uint64_t kind = random_.Below(20);
    if (kind == 0) file->ends_in_newline = !file->ends_in_newline;
    if (kind >= 4) lines.erase(at(begin), at(end));
    // It copies or moves the block, or else replaces it.
    if (kind < 7) {
      lines.insert(at(random_.Below(lines.size() + 1)), block.begin(), block.end());
    } else {
      for (uint64_t n = random_.Below(4); n-- > 0;) lines.insert(at(begin), AnyLine());
    }
  }

  size_t Commit(const Files& files, const std::vector<size_t>& parents, uint64_t time) {
    const size_t number = trees_.size();
    trees_.push_back(files);
    const std::string message = absl::StrCat(number);
    absl::StrAppend(&stream_, "commit refs/heads/c", number, "\nmark :", number + 1,
                    "\ncommitter C <c@example.org> ", 1'600'000'000 + time, " +0000\n");
    absl::StrAppend(&stream_, "data ", message.size(), "\n", message, "\n");
    for (size_t n = 0; n < parents.size(); ++n)
      absl::StrAppend(&stream_, n == 0 ? "from :" : "merge :", parents[n] + 1, "\n");
    stream_ += "deleteall\n";
    for (const auto& [path, file] : files) {
      std::string text = absl::StrJoin(file.lines, "\n");
      if (file.ends_in_newline && !file.lines.empty()) text += '\n';
      absl::StrAppend(&stream_, "M ", file.mode, " inline ", path, "\ndata ", text.size(), "\n");
      absl::StrAppend(&stream_, text, "\n");
    }
    return number;
  }

  SeededRandom random_;
  uint64_t alphabet_ = 1000;
  std::vector<Files> trees_;
  std::string stream_;
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_TXN_CALLS_RANDOM_HISTORY_H_
