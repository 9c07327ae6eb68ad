#include "objects/repack/pack_bitmap.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "objects/format/checksum.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_file.h"
#include "objects/read/pack_table.h"
#include "objects/read/reachability.h"
#include "storage/base/big_endian.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr size_t kBitmappedTipsMax = 128;
// Commits between two bitmaps on a chain: at least this many on the newest chain and on the
// others, and otherwise a fraction of the distance from the tip.
constexpr size_t kNewestChainSpacing = 8;
constexpr size_t kOtherChainSpacing = 100;
constexpr size_t kSpacingDivisor = 24;
// Git decodes a whole run of XORed bitmaps to read its last one.
constexpr size_t kXorRunMax = 16;

// A compressed set, as objects/format/bitmap_file.h describes it.
struct Ewah {
  std::vector<uint64_t> words;
  size_t last_marker = 0;
};

Ewah CompressBits(const ObjectBits& bits) {
  const std::vector<uint64_t>& in = bits.words;
  const auto is_uniform = [](uint64_t word) { return word == 0 || ~word == 0; };
  Ewah out;
  for (size_t i = 0; i < in.size();) {
    const uint64_t fill = is_uniform(in[i]) ? in[i] : 0;
    uint64_t marker = fill & 1;
    for (; i < in.size() && in[i] == fill; ++i) marker += 2;
    out.last_marker = out.words.size();
    out.words.push_back(0);
    for (; i < in.size() && !is_uniform(in[i]); ++i) {
      out.words.push_back(in[i]);
      marker += uint64_t{1} << 33;
    }
    out.words[out.last_marker] = marker;
  }
  return out;
}

void AddCompressedBits(const Ewah& in, ObjectBits* bits) {
  uint64_t* out = bits->words.data();
  for (size_t i = 0; i < in.words.size();) {
    const uint64_t marker = in.words[i++];
    const auto run = static_cast<uint32_t>(marker >> 1);
    if ((marker & 1) != 0) std::fill_n(out, run, ~uint64_t{0});
    out += run;
    for (uint64_t literals = marker >> 33; literals > 0; --literals) *out++ |= in.words[i++];
  }
}

void AppendEwah(const Ewah& ewah, uint32_t objects, std::string* out) {
  AppendBigEndian32((objects + 63) / 64 * 64, out);
  AppendBigEndian32(static_cast<uint32_t>(ewah.words.size()), out);
  for (const uint64_t word : ewah.words) AppendBigEndian(word, 8, out);
  AppendBigEndian32(static_cast<uint32_t>(ewah.last_marker), out);
}

// The value by which pack-objects groups delta candidates, as bitmap-format defines it.
uint32_t PathHash(absl::string_view path) {
  uint32_t hash = 0;
  for (const char c : path) {
    if (c == ' ' || c == '\t' || c == '\n' || c == '\r') continue;
    hash = (hash >> 2) + (uint32_t{static_cast<uint8_t>(c)} << 24);
  }
  return hash;
}

// `names` is sorted. The table has names[preferred] first, and the other packs in that order.
// `rows` gives the place of each object in PackTable::by_id().
std::string FormatMultiPackIndex(const PackTable& table, const std::vector<std::string>& names,
                                 uint32_t preferred, const std::vector<uint32_t>& rows) {
  std::string pack_names;
  for (const std::string& name : names)
    pack_names += PackFileName(name, PathKind::kPackIndex) + '\0';
  pack_names.resize((pack_names.size() + 3) / 4 * 4);
  const bool has_large_offsets =
      std::any_of(table.by_id().begin(), table.by_id().end(),
                  [&](uint32_t object) { return table.EntryOf(object).offset >> 32 != 0; });
  std::array<uint32_t, 256> counts{};
  std::string ids;
  std::string offsets;
  std::string large_offsets;
  for (const uint32_t object : table.by_id()) {
    const absl::string_view id = table.IdOf(object).bytes();
    ++counts[static_cast<uint8_t>(id[0])];
    absl::StrAppend(&ids, id);
    const PackTable::Entry& entry = table.EntryOf(object);
    const uint32_t other_pack = entry.pack <= preferred ? entry.pack - 1 : entry.pack;
    AppendBigEndian32(entry.pack == 0 ? preferred : other_pack, &offsets);
    if (has_large_offsets && entry.offset >> 31 != 0) {
      AppendBigEndian32(0x80000000 | static_cast<uint32_t>(large_offsets.size() / 8), &offsets);
      AppendBigEndian(static_cast<uint64_t>(entry.offset), 8, &large_offsets);
    } else {
      AppendBigEndian32(static_cast<uint32_t>(entry.offset), &offsets);
    }
  }
  std::string fanout;
  uint32_t total = 0;
  for (const uint32_t count : counts) AppendBigEndian32(total += count, &fanout);
  std::string reverse;
  for (const uint32_t row : rows) AppendBigEndian32(row, &reverse);

  std::vector<std::pair<const char*, const std::string*>> chunks = {
      {"PNAM", &pack_names}, {"OIDF", &fanout}, {"OIDL", &ids}, {"OOFF", &offsets}};
  if (has_large_offsets) chunks.emplace_back("LOFF", &large_offsets);
  chunks.emplace_back("RIDX", &reverse);
  std::string file = "MIDX\1";
  file += {static_cast<char>(table.format()), static_cast<char>(chunks.size()), '\0'};
  AppendBigEndian32(static_cast<uint32_t>(names.size()), &file);
  uint64_t offset = file.size() + 12 * (chunks.size() + 1);
  for (const auto& [id, bytes] : chunks) {
    AppendBigEndian(offset, 8, &file.append(id));
    offset += bytes->size();
  }
  AppendBigEndian(offset, 8, &file.append(4, '\0'));
  file.reserve(offset + ObjectIdBytes(table.format()));
  for (const auto& [id, bytes] : chunks) file += *bytes;
  return file;
}

class BitmapBuilder {
 public:
  explicit BitmapBuilder(PackTable* table)
      : table_(*table),
        path_hashes_(table->count()),
        walk_(table, [this](uint32_t object, absl::string_view path) {
          path_hashes_[object] = PathHash(path);
        }) {}

  absl::Status AddHeads(const std::vector<bool>& is_cruft_pack, std::vector<ObjectId>* tips) {
    std::vector<uint32_t> commits;
    ObjectBits parents(table_.count());
    for (const PackTable::Entry& entry : table_.entries()) {
      if (entry.type != ObjectType::kCommit || is_cruft_pack[entry.pack]) continue;
      REPOTXN_ASSIGN_OR_RETURN(const ReachabilityWalk::Commit commit,
                               walk_.ReadCommit(entry.object));
      commits.push_back(entry.object);
      for (const uint32_t parent : commit.parents) parents.Add(parent);
    }
    for (const uint32_t commit : commits) {
      if (!parents.Has(commit)) tips->push_back(table_.IdOf(commit));
    }
    return absl::OkStatus();
  }

  // Returns the file without its trailer.
  absl::StatusOr<std::string> Build(const std::vector<ObjectId>& tips,
                                    const std::vector<uint32_t>& rows,
                                    const std::string& index_checksum) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<uint32_t> commits, NewestFirst(tips));
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<uint32_t> selected, Select(commits));
    // Version 1, with the flags for full closure and for path hashes.
    std::string file("BITM\0\1\0\5", 8);
    AppendBigEndian32(static_cast<uint32_t>(selected.size()), &file);
    file += index_checksum;
    AppendTypes(&file);
    ObjectBits previous(table_.count());
    for (size_t i = 0; i < selected.size(); ++i) {
      REPOTXN_ASSIGN_OR_RETURN(ObjectBits bits, Closure(selected[i]));
      const Ewah& plain = bitmaps_[selected[i]] = CompressBits(bits);
      for (size_t w = 0; w < bits.words.size(); ++w) previous.words[w] ^= bits.words[w];
      const Ewah difference = CompressBits(previous);
      const bool is_xored = i % kXorRunMax != 0 && difference.words.size() < plain.words.size();
      AppendBigEndian32(rows[selected[i]], &file);
      file += {is_xored ? '\1' : '\0', '\0'};
      AppendEwah(is_xored ? difference : plain, table_.count(), &file);
      previous = std::move(bits);
    }
    for (const uint32_t object : table_.by_id()) AppendBigEndian32(path_hashes_[object], &file);
    return file;
  }

 private:
  void AppendTypes(std::string* file) const {
    for (const ObjectType type :
         {ObjectType::kCommit, ObjectType::kTree, ObjectType::kBlob, ObjectType::kTag}) {
      ObjectBits bits(table_.count());
      for (uint32_t object = 0; object < table_.count(); ++object) {
        if (table_.TypeOf(object) == type) bits.Add(object);
      }
      AppendEwah(CompressBits(bits), table_.count(), file);
    }
  }

  // The distinct commits that `tips` peel to.
  absl::StatusOr<std::vector<uint32_t>> NewestFirst(const std::vector<ObjectId>& tips) {
    std::vector<std::pair<int64_t, uint32_t>> dated;
    std::vector<uint32_t> tags;
    for (const ObjectId& tip : tips) {
      REPOTXN_ASSIGN_OR_RETURN(const uint32_t object, walk_.Peel(tip, &tags));
      if (table_.TypeOf(object) != ObjectType::kCommit) continue;
      REPOTXN_ASSIGN_OR_RETURN(const ReachabilityWalk::Commit commit, walk_.ReadCommit(object));
      dated.emplace_back(commit.time, object);
    }
    std::sort(dated.begin(), dated.end(), std::greater<>());
    dated.erase(std::unique(dated.begin(), dated.end()), dated.end());
    std::vector<uint32_t> commits;
    commits.reserve(dated.size());
    for (const auto& [time, object] : dated) commits.push_back(object);
    return commits;
  }

  // The commits that get a bitmap. Each comes after those on its first-parent chain.
  absl::StatusOr<std::vector<uint32_t>> Select(const std::vector<uint32_t>& tips) {
    ObjectBits newest(table_.count());
    for (size_t i = 0; i < std::min(tips.size(), kBitmappedTipsMax); ++i) newest.Add(tips[i]);
    ObjectBits seen(table_.count());
    std::vector<uint32_t> selected;
    for (const uint32_t tip : tips) {
      const size_t spacing = tip == tips[0] ? kNewestChainSpacing : kOtherChainSpacing;
      const auto chain_begin = std::ssize(selected);
      size_t gap = 0;
      uint32_t object = tip;
      for (size_t depth = 0; !seen.Has(object); ++depth, ++gap) {
        seen.Add(object);
        if (newest.Has(object) || gap >= std::max(spacing, depth / kSpacingDivisor)) {
          selected.push_back(object);
          gap = 0;
        }
        REPOTXN_ASSIGN_OR_RETURN(const ReachabilityWalk::Commit commit, walk_.ReadCommit(object));
        if (!commit.parents.empty()) object = commit.parents[0];
      }
      std::reverse(selected.begin() + chain_begin, selected.end());
    }
    return selected;
  }

  absl::StatusOr<ObjectBits> Closure(uint32_t tip) {
    ObjectBits bits(table_.count());
    std::vector<uint32_t> trees;
    // First parents first: they lead to a finished bitmap, which then ends the other branches.
    std::vector<uint32_t> stack = {tip};
    while (!stack.empty()) {
      const uint32_t object = stack.back();
      stack.pop_back();
      if (bits.Has(object)) continue;
      if (const auto done = bitmaps_.find(object); done != bitmaps_.end()) {
        AddCompressedBits(done->second, &bits);
        continue;
      }
      bits.Add(object);
      REPOTXN_ASSIGN_OR_RETURN(const ReachabilityWalk::Commit commit, walk_.ReadCommit(object));
      trees.push_back(commit.tree);
      stack.insert(stack.end(), commit.parents.rbegin(), commit.parents.rend());
    }
    for (const uint32_t tree : trees) REPOTXN_RETURN_IF_ERROR(walk_.AddContents(tree, &bits));
    return bits;
  }

  const PackTable& table_;
  std::vector<uint32_t> path_hashes_;
  ReachabilityWalk walk_;
  absl::flat_hash_map<uint32_t, Ewah> bitmaps_;  // By commit.
};

}  // namespace

absl::StatusOr<BitmappedIndex> BuildBitmappedIndex(
    storage::FileSystem& fs, const storage::StorePath& directory, std::vector<std::string> packs,
    const std::vector<ObjectId>& tips, ObjectFormat format,
    const storage::CancellationToken& cancellation, bool adds_heads) {
  std::sort(packs.begin(), packs.end(), [](const std::string& a, const std::string& b) {
    return PackFileName(a, PathKind::kPackIndex) < PackFileName(b, PathKind::kPackIndex);
  });
  uint32_t preferred = 0;
  int64_t most_objects = 0;
  for (uint32_t i = 0; i < packs.size(); ++i) {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto pack,
        PackFile::Open(fs, directory / PackFileName(packs[i], PathKind::kPack), format));
    if (pack->count() <= most_objects) continue;
    preferred = i;
    most_objects = pack->count();
  }
  if (most_objects == 0) return absl::FailedPreconditionError("there are no objects to index");
  std::vector<std::string> in_bit_order = packs;
  std::rotate(in_bit_order.begin(), in_bit_order.begin() + preferred,
              in_bit_order.begin() + preferred + 1);
  REPOTXN_ASSIGN_OR_RETURN(const auto table,
                           PackTable::Open(fs, directory, in_bit_order, format, cancellation));
  std::vector<uint32_t> rows(table->count());
  for (uint32_t row = 0; row < table->count(); ++row) rows[table->by_id()[row]] = row;

  BitmappedIndex built;
  built.index = FormatMultiPackIndex(*table, packs, preferred, rows);
  REPOTXN_ASSIGN_OR_RETURN(const std::string checksum, AppendChecksum(format, &built.index));
  built.checksum = absl::BytesToHexString(checksum);
  BitmapBuilder builder(table.get());
  std::vector<ObjectId> all_tips = tips;
  if (adds_heads) {
    std::vector<bool> is_cruft;
    for (const std::string& pack : in_bit_order) {
      REPOTXN_ASSIGN_OR_RETURN(
          const bool has_times,
          storage::Exists(fs, directory / PackFileName(pack, PathKind::kCruftTimes)));
      is_cruft.push_back(has_times);
    }
    REPOTXN_RETURN_IF_ERROR(builder.AddHeads(is_cruft, &all_tips));
  }
  REPOTXN_ASSIGN_OR_RETURN(built.bitmap, builder.Build(all_tips, rows, checksum));
  REPOTXN_RETURN_IF_ERROR(AppendChecksum(format, &built.bitmap).status());
  return built;
}

}  // namespace repotxn::objects
