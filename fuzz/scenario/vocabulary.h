// Translates between the words of a scenario and the values of the library.
#ifndef REPOTXN_FUZZ_SCENARIO_VOCABULARY_H_
#define REPOTXN_FUZZ_SCENARIO_VOCABULARY_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "refs/ref_value.h"
#include "txn/transaction.h"

namespace repotxn::scenario {

class RepositoryNames {
 public:
  // Makes `letter` stand for `id`, and returns the repository's name.
  std::string Bind(const std::string& letter, const RepositoryId& id);
  // The same for kNetworkLetter and the pool of a network.
  std::string BindNetwork(const RepositoryId& id);
  // The name of the repository that `letter` stands for now.
  std::optional<std::string> Resolve(const std::string& letter) const;
  const RepositoryId& IdOf(const std::string& name) const { return ids_.at(name); }
  // An unknown id is returned in hex.
  std::string NameOf(const RepositoryId& id) const;
  std::string NameOf(const txn::KeySpace& space) const;
  std::vector<std::string> NamesOf(const std::vector<RepositoryId>& ids) const;
  // `text` with each known id replaced by its name.
  std::string Abbreviate(std::string text) const;
  txn::KeySpace SpaceOf(const std::string& name) const;

 private:
  std::map<std::string, std::string> by_letter_;
  std::map<std::string, RepositoryId> ids_;
  std::map<RepositoryId, std::string> names_;
};

txn::FileValue FileOf(const std::string& word);
// The `config` of that word for a repository of `format`.
txn::FileValue ConfigOf(const std::string& word, RefFormat format);
// The `shallow` file of every repository, if the scenario has that option.
txn::FileValue ShallowFile();
std::string WordOf(const txn::FileValue& file);
refs::RefValue RefValueOf(const std::string& word);
std::string WordOf(const refs::RefValue& value);
// "ok", "not-found", "aborted" and so on; an unexpected status in full. It goes by the code and
// the details, never by the message.
std::string WordOf(const absl::Status& status);
// What the library returns when it needs this sample and does not find it.
absl::Status MissingObject(const std::string& name);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_VOCABULARY_H_
