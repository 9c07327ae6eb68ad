#include "locks/record_log.h"

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "storage/base/check.h"

namespace repotxn::locks {
namespace {

constexpr size_t kVarintBytesMax = 10;
// What a key has besides its name, and a record besides its keys, at most.
constexpr size_t kKeyBytesMax = 1 + RepositoryId::kBytes + 2 * kVarintBytesMax;
constexpr size_t kNodeBytesMax = sizeof(KeyNode) + alignof(KeyNode) - 1;
constexpr size_t kRecordBytesMax = 2 * kVarintBytesMax + TransactionId::kBytes;

// Fewer shared bytes are not worth the look at the model.
constexpr size_t kSharedBytesMin = 8;

constexpr uint8_t kKindMask = 0x0F;
constexpr int kEffectShift = 4;
constexpr uint8_t kEffectMask = 0x07;
constexpr uint8_t kIsAlike = 0x80;

size_t VarintBytes(uint64_t value) {
  size_t bytes = 1;
  while (value >>= 7) ++bytes;
  return bytes;
}

// Seven bits a byte, low ones first, in at least `bytes_min` bytes.
void PutVarint(uint64_t value, char** at, size_t bytes_min = 1) {
  for (size_t i = 1; i < bytes_min || value > 0x7F; ++i, value >>= 7) *(*at)++ = static_cast<char>(value | 0x80);
  *(*at)++ = static_cast<char>(value);
}

uint64_t TakeVarint(char** at) {
  uint64_t value = 0;
  for (int shift = 0;; shift += 7) {
    const auto byte = static_cast<uint8_t>(*(*at)++);
    value |= static_cast<uint64_t>(byte & 0x7F) << shift;
    if (byte <= 0x7F) return value;
  }
}

void PutBytes(absl::string_view bytes, char** at) {
  std::memcpy(*at, bytes.data(), bytes.size());
  *at += bytes.size();
}

absl::string_view TakeBytes(size_t size, char** at) {
  const absl::string_view bytes(*at, size);
  *at += size;
  return bytes;
}

// Where a node stands that is put at or behind `at`.
char* NodePlace(char* at) {
  const auto over = reinterpret_cast<uintptr_t>(at) % alignof(KeyNode);
  return over == 0 ? at : at + (alignof(KeyNode) - over);
}

size_t SharedBytes(absl::string_view a, absl::string_view b) {
  const size_t size = std::min(a.size(), b.size());
  return static_cast<size_t>(std::mismatch(a.begin(), a.begin() + size, b.begin()).first - a.begin());
}

size_t BytesMaxOf(const Footprint& footprint) {
  size_t size = kRecordBytesMax;
  for (const Lock& lock : footprint.locks()) {
    if (lock.mode != LockMode::kExclusive) continue;
    size += kKeyBytesMax + lock.key.bytes.size() + (lock.key.kind == KeyKind::kKey ? kNodeBytesMax : 0);
  }
  return size;
}

}  // namespace

struct RecordLog::Record {
  wal::Lsn lsn;
  TransactionId transaction_id;
  char* keys = nullptr;
  char* end = nullptr;
};

// Reads keys one after the other. What Next() returns is good until the one after it.
class RecordLog::KeyReader {
 public:
  WrittenKey Next(char** at, Model* model) {
    const auto first = static_cast<uint8_t>(*(*at)++);
    WrittenKey key;
    key.kind = static_cast<KeyKind>(first & kKindMask);
    key.effect = static_cast<Effect>(first >> kEffectShift & kEffectMask);
    if ((first & kIsAlike) != 0) {
      const size_t shared = TakeVarint(at);
      const size_t size = TakeVarint(at);
      key.name = Join(model->name.substr(0, shared), TakeBytes(size, at));
    } else {
      model->id = TakeBytes(RepositoryId::kBytes, at).data();
      const size_t size = TakeVarint(at);
      if (key.kind == KeyKind::kKey) {
        *at = NodePlace(*at);
        key.node = std::launder(reinterpret_cast<KeyNode*>(*at));
        *at += sizeof(KeyNode);
      }
      model->name = key.name = TakeBytes(size, at);
    }
    std::array<uint8_t, RepositoryId::kBytes> id;
    std::memcpy(id.data(), model->id, id.size());
    key.id = RepositoryId(id);
    return key;
  }

 private:
  absl::string_view Join(absl::string_view shared, absl::string_view rest) {
    if (rest.empty()) return shared;
    name_.assign(shared.begin(), shared.end());
    name_.insert(name_.end(), rest.begin(), rest.end());
    return absl::string_view(name_.data(), name_.size());
  }

  absl::InlinedVector<char, 256> name_;
};

RecordLog::Record RecordLog::Take(Place* place) {
  Record record;
  const size_t size = TakeVarint(&place->at);
  record.end = place->at + size;
  place->lsn = record.lsn = wal::Lsn(place->lsn.value() + TakeVarint(&place->at));
  std::array<uint8_t, TransactionId::kBytes> id;
  std::memcpy(id.data(), TakeBytes(id.size(), &place->at).data(), id.size());
  record.transaction_id = TransactionId(id);
  record.keys = std::exchange(place->at, record.end);
  return record;
}

WrittenKey RecordLog::PutKey(const Lock& lock, wal::Lsn lsn, const PrefixHash& hash, Place* place) {
  WrittenKey key{.kind = lock.key.kind, .effect = lock.effect, .id = lock.key.id,
                 .name = absl::string_view(lock.key.bytes.data(), lock.key.bytes.size())};
  const auto first = static_cast<uint8_t>(static_cast<uint8_t>(key.kind) | static_cast<uint8_t>(key.effect) << kEffectShift);
  char*& at = place->at;
  Model& model = place->model;
  const bool is_alike = key.kind != KeyKind::kKey && model.id != nullptr &&
                        std::memcmp(model.id, key.id.bytes().data(), RepositoryId::kBytes) == 0;
  if (const size_t shared = is_alike ? SharedBytes(model.name, key.name) : 0; shared >= kSharedBytesMin) {
    *at++ = static_cast<char>(first | kIsAlike);
    PutVarint(shared, &at);
    PutVarint(key.name.size() - shared, &at);
    PutBytes(key.name.substr(shared), &at);
    return key;
  }
  *at++ = static_cast<char>(first);
  model.id = at;
  PutBytes(key.id.bytes(), &at);
  PutVarint(key.name.size(), &at);
  if (key.kind == KeyKind::kKey) {
    at = NodePlace(at);
    key.node = new (at) KeyNode;
    at += sizeof(KeyNode);
    key.node->lsn = lsn;
    key.node->key_data = at;
    key.node->key_size = static_cast<uint32_t>(key.name.size());
    key.node->priority = static_cast<uint32_t>(hash.high);
  }
  model.name = absl::string_view(at, key.name.size());
  PutBytes(key.name, &at);
  return key;
}

RecordLog::Chunk& RecordLog::ChunkFor(size_t size, wal::Lsn lsn) {
  const auto left = [](const Chunk& chunk) {
    return chunk.capacity - static_cast<size_t>(chunk.end.at - chunk.bytes.get());
  };
  if (chunks_.empty() || left(chunks_.back()) < size) {
    const size_t doubled = chunks_.empty() ? kChunkBytesMin : 2 * chunks_.back().capacity;
    Chunk chunk;
    chunk.capacity = std::max(std::min(doubled, kChunkBytesMax), size);
    chunk.bytes.reset(new char[chunk.capacity]);
    chunk.begin = chunk.end = Place{.at = chunk.bytes.get(), .lsn = lsn, .model = {}};
    bytes_ += chunk.capacity;
    chunks_.push_back(std::move(chunk));
  }
  return chunks_.back();
}

void RecordLog::Append(const Footprint& footprint, wal::Lsn lsn, const TransactionId& transaction_id,
                       absl::FunctionRef<void(size_t, const WrittenKey&)> visit) {
  REPOTXN_DCHECK(footprint.has_exclusive());
  const size_t bytes_max = BytesMaxOf(footprint);
  Place& end = ChunkFor(bytes_max, lsn).end;
  // The size is known last, and has as many bytes as the greatest would.
  char* size_place = end.at;
  const size_t size_bytes = VarintBytes(bytes_max);
  char* const rest = end.at += size_bytes;
  PutVarint(lsn.value() - end.lsn.value(), &end.at);
  PutBytes(transaction_id.bytes(), &end.at);
  end.lsn = lsn;
  for (size_t i = 0; i < footprint.locks().size(); ++i) {
    const Lock& lock = footprint.locks()[i];
    if (lock.mode == LockMode::kExclusive) visit(i, PutKey(lock, lsn, footprint.hashes(i).back(), &end));
  }
  PutVarint(static_cast<uint64_t>(end.at - rest), &size_place, size_bytes);
  ++record_count_;
  key_count_ += footprint.exclusive_count();
}

wal::Lsn RecordLog::front_lsn() const {
  REPOTXN_DCHECK(!empty());
  Place begin = chunks_.front().begin;
  TakeVarint(&begin.at);
  return wal::Lsn(begin.lsn.value() + TakeVarint(&begin.at));
}

void RecordLog::PopFront(absl::FunctionRef<void(const WrittenKey&)> visit) {
  REPOTXN_DCHECK(!empty());
  Chunk& chunk = chunks_.front();
  Record record = Take(&chunk.begin);
  KeyReader reader;
  while (record.keys < record.end) {
    visit(reader.Next(&record.keys, &chunk.begin.model));
    --key_count_;
  }
  --record_count_;
  if (chunk.begin.at < chunk.end.at) return;
  bytes_ -= chunk.capacity;
  chunks_.pop_front();
}

void RecordLog::ForEachAfter(wal::Lsn lsn, absl::FunctionRef<bool(wal::Lsn, const WrittenKey&)> visit) const {
  KeyReader reader;
  auto chunk = std::upper_bound(chunks_.begin(), chunks_.end(), lsn,
                                [](wal::Lsn a, const Chunk& b) { return a < b.end.lsn; });
  for (; chunk != chunks_.end(); ++chunk) {
    for (Place place = chunk->begin; place.at < chunk->end.at;) {
      // Keys before `lsn` are read too: one of them may be the model of later ones.
      for (Record record = Take(&place); record.keys < record.end;) {
        const WrittenKey key = reader.Next(&record.keys, &place.model);
        if (record.lsn > lsn && !visit(record.lsn, key)) return;
      }
    }
  }
}

TransactionId RecordLog::TransactionAt(wal::Lsn lsn) const {
  const auto chunk = std::lower_bound(chunks_.begin(), chunks_.end(), lsn,
                                      [](const Chunk& a, wal::Lsn b) { return a.end.lsn < b; });
  if (chunk == chunks_.end()) return TransactionId();
  for (Place place = chunk->begin; place.at < chunk->end.at;) {
    const Record record = Take(&place);
    if (record.lsn == lsn) return record.transaction_id;
  }
  return TransactionId();
}

}  // namespace repotxn::locks
