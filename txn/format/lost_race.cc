#include "txn/format/lost_race.h"

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "objects/format/git_path.h"
#include "storage/base/check.h"
#include "storage/base/status_payload.h"

namespace repotxn::txn {
namespace {

constexpr size_t kRaceFields = 4;
constexpr size_t kRaceKeyFields = 5;

void AddRaceKey(const locks::LockKey& key, std::vector<storage::StatusField>* fields) {
  fields->insert(fields->end(), {{"kind", absl::StrCat(static_cast<int>(key.kind))},
                                 {"partition", absl::StrCat(key.partition)},
                                 {"id", key.id.ToHex()},
                                 {"name", key.bytes},
                                 {"end", key.end}});
}

uint64_t RaceNumber(const storage::StatusField& field) {
  uint64_t number = 0;
  return absl::SimpleAtoi(field.value, &number) ? number : 0;
}

locks::LockKey RaceKey(absl::Span<const storage::StatusField> fields) {
  return {static_cast<locks::KeyKind>(RaceNumber(fields[0])), RaceNumber(fields[1]),
          RepositoryId::FromHex(fields[2].value).value_or(RepositoryId()), fields[3].value,
          fields[4].value};
}

}  // namespace

absl::Status WithLostRace(absl::Status error, const LostRace& race) {
  REPOTXN_DCHECK(!error.ok());
  std::vector<storage::StatusField> fields = {{"rule", absl::StrCat(static_cast<int>(race.rule))},
                                              {"winner", race.winner.ToString()},
                                              {"unknown", race.is_winner_unknown ? "1" : "0"},
                                              {"widened", race.is_widened ? "1" : "0"}};
  AddRaceKey(race.key, &fields);
  if (race.written != race.key) AddRaceKey(race.written, &fields);
  return storage::WithFields(std::move(error), kLostRacePayload, fields);
}

std::optional<LostRace> TakeLostRace(absl::Status* status) {
  const std::vector<storage::StatusField> fields = storage::FieldsOf(*status, kLostRacePayload);
  if (fields.size() < kRaceFields + kRaceKeyFields) return std::nullopt;
  status->ErasePayload(kLostRacePayload);
  const auto keys = absl::MakeConstSpan(fields).subspan(kRaceFields);
  return LostRace{static_cast<locks::ConflictRule>(RaceNumber(fields[0])),
                  RaceKey(keys),
                  RaceKey(keys.last(kRaceKeyFields)),
                  wal::Lsn(RaceNumber(fields[1])),
                  RaceNumber(fields[2]) != 0,
                  RaceNumber(fields[3]) != 0};
}

absl::Status LostToPurge(absl::string_view message, const RepositoryId& id) {
  return WithLostRace(absl::AbortedError(message),
                      {locks::ConflictRule::kAncestorRemoved, locks::LockKey::Root(id)});
}

absl::Status LostToPackChange(absl::string_view message, const RepositoryId& id,
                              absl::string_view pack) {
  if (pack.empty()) {
    return WithLostRace(absl::AbortedError(message),
                        {locks::ConflictRule::kChildrenWritten,
                         locks::LockKey::Children(id, objects::kPackDirectory)});
  }
  const std::string file = objects::PackFilePath(pack, objects::PathKind::kPack);
  return WithLostRace(absl::AbortedError(message),
                      {locks::ConflictRule::kEntryWritten, locks::LockKey::Entry(id, file)});
}

}  // namespace repotxn::txn
