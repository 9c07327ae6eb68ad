#include "cluster/peers/last_release.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_split.h"

namespace repotxn::cluster {
namespace {

// A new method must not be added here.
constexpr absl::string_view kMethodsOfLastRelease =
    "bucket.fill bucket.grant bucket.read bucket.suspect bucket.unused copy.begin copy.digest "
    "copy.end copy.hold copy.list copy.log copy.read copy.release copy.rows copy.trees "
    "digest.close digest.items digest.open digest.parts digest.pause expunge.step "
    "format.newest_level format.raise_level http.host_probe http.probe http.request "
    "link.hello log.chain log.history log.hold log.restore log.view member.catch_up "
    "node.condition node.copy node.copy_with_loss node.damage node.etcd node.ping node.probe "
    "node.promise node.read_barrier node.read_index node.take_over payload.await "
    "payload.batch payload.discard payload.fetch payload.held payload.stage scrub.digest "
    "scrub.digest3 scrub.dirs scrub.list scrub.list3 scrub.read scrub.refs shared.backlog "
    "shared.is_reading shared.merge shared.rows";

}  // namespace

bool LastReleaseHas(absl::string_view method) {
  return absl::c_linear_search(absl::StrSplit(kMethodsOfLastRelease, ' '), method);
}

}  // namespace repotxn::cluster
