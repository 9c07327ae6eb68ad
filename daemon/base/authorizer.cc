#include "daemon/base/authorizer.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/repository_path.h"

namespace repotxn::daemon {
namespace {

// `authority` is the value of a Host header: HOST, HOST:PORT or [IPv6]:PORT.
bool IsLoopbackAuthority(absl::string_view authority) {
  if (absl::ConsumePrefix(&authority, "[")) {
    return IsLoopback(authority.substr(0, authority.find(']')));
  }
  return IsLoopback(authority.substr(0, authority.find(':')));
}

// A server without tokens trusts local programs, but a browser also acts for remote pages. With DNS
// rebinding such a page has the same origin as the server, under a host name that is not loopback.
absl::Status CheckNotFromWebPage(const HttpRequest& request, const Route& route) {
  const absl::string_view host = request.Header("host");
  if (request.headers.contains("origin")) {
    absl::string_view origin = request.Header("origin");
    const bool is_http =
        absl::ConsumePrefix(&origin, "http://") || absl::ConsumePrefix(&origin, "https://");
    if (!is_http || !absl::EqualsIgnoreCase(origin, host) || !IsLoopbackAuthority(host)) {
      return absl::PermissionDeniedError(
          "a server without tokens refuses requests with a foreign Origin; use --token-file");
    }
  }
  if (route.needs == Right::kNone) return absl::OkStatus();
  // Browsers send no Origin with a GET that is same-origin, or that loads an image or a link. Host
  // alone cannot decide, because a reverse proxy passes on its own name.
  const absl::string_view site = request.Header("sec-fetch-site");
  const bool is_browser = absl::StartsWith(request.Header("user-agent"), "Mozilla/");
  if (site == "cross-site" || site == "same-site" || (is_browser && !IsLoopbackAuthority(host))) {
    return absl::PermissionDeniedError(
        "a server without tokens answers a browser only at a loopback address, and not for other "
        "sites; use --token-file");
  }
  return absl::OkStatus();
}

absl::Status CheckCaller(const Caller& caller, const Route& route) {
  if (caller.right < route.needs) {
    return caller.right == Right::kNone
               ? absl::UnauthenticatedError("authentication required: expected a valid token")
               : absl::PermissionDeniedError("the token does not allow this operation");
  }
  if (route.is_store_wide) return caller.prefix.CheckWholeStore();
  if (!route.is_git()) return absl::OkStatus();
  const auto path = txn::RepositoryPath::ParseUrl(route.repository);
  if (path.ok()) return caller.prefix.Check(path->text());
  // No prefix covers a malformed path. For the whole store, the handler reports it.
  return caller.prefix.is_whole_store() ? absl::OkStatus()
                                        : absl::PermissionDeniedError(path.status().message());
}

}  // namespace

// A browser that has logged in to the status page adds the Basic credentials to every request for
// this server, whichever site made it. Git routes need a Content-Type that other sites cannot send.
absl::Status CheckNotCrossSite(const HttpRequest& request, const Route& route) {
  if (route.kind != RequestKind::kRest ||
      !absl::StartsWithIgnoreCase(request.Header("authorization"), "basic")) {
    return absl::OkStatus();
  }
  bool is_foreign = false;
  if (const absl::string_view site = request.Header("sec-fetch-site"); !site.empty()) {
    is_foreign = site != "same-origin" && site != "none";
  } else if (request.headers.contains("origin")) {
    const absl::string_view origin = request.Header("origin");
    const absl::string_view host = request.Header("host");
    is_foreign = !absl::EqualsIgnoreCase(origin, absl::StrCat("http://", host)) &&
                 !absl::EqualsIgnoreCase(origin, absl::StrCat("https://", host));
  } else {
    // Over plain HTTP a browser sends neither header with an image or link. The other site cannot
    // read the reply, but looking up an outcome also fences it.
    is_foreign = route.needs > Right::kRead && request.headers.contains("accept-language") &&
                 absl::StartsWith(request.Header("user-agent"), "Mozilla/");
  }
  if (!is_foreign) return absl::OkStatus();
  return absl::PermissionDeniedError(
      "Basic credentials are not accepted from another site; send Authorization: Bearer");
}

absl::StatusOr<std::unique_ptr<Authorizer>> Authorizer::Open(const std::string& token_file) {
  std::unique_ptr<Authorizer> authorizer(new Authorizer());
  authorizer->token_file_ = token_file;
  REPOTXN_RETURN_IF_ERROR(authorizer->Reload());
  return authorizer;
}

absl::Status Authorizer::Reload() {
  AccessList list = AccessList::Open();
  if (!token_file_.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(list, AccessList::Load(token_file_));
    if (const std::string warning = list.Warning(); !warning.empty()) {
      storage::LogWarning(absl::StrCat("token file ", token_file_, ", ", warning));
    }
  }
  auto tokens = std::make_shared<const AccessList>(std::move(list));
  const storage::MutexLock lock(&mutex_);
  tokens_.swap(tokens);
  return absl::OkStatus();
}

std::shared_ptr<const AccessList> Authorizer::CurrentTokens() const {
  const storage::MutexLock lock(&mutex_);
  return tokens_;
}

std::string Authorizer::TokenDigest() const { return CurrentTokens()->Digest(); }

Authorization Authorizer::Authorize(const HttpRequest& request, const Route& route) const {
  const std::shared_ptr<const AccessList> tokens = CurrentTokens();
  Authorization result;
  result.caller = tokens->Judge(request.Header("authorization"));
  result.status =
      tokens->is_open() ? CheckNotFromWebPage(request, route) : CheckCaller(result.caller, route);
  if (result.status.ok()) result.status = CheckNotCrossSite(request, route);
  return result;
}

void ReplyDenied(const absl::Status& status, ResponseWriter& out) {
  REPOTXN_DCHECK(!status.ok());
  const std::string text = absl::StrCat(status.message(), "\n");
  if (absl::IsUnauthenticated(status)) {
    return out.Reply(401, "text/plain", text, {{"WWW-Authenticate", "Basic realm=\"repotxn\""}});
  }
  out.Reply(403, "text/plain", text);
}

}  // namespace repotxn::daemon
