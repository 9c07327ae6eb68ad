#include "server/daemon/base/authorizer.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/base/check.h"
#include "storage/os/address_probe.h"
#include "storage/status_macros.h"
#include "txn/repository_path.h"

namespace repotxn::daemon {
namespace {

// `authority` is the value of a Host header: HOST, HOST:PORT or [IPv6]:PORT.
bool IsLoopbackAuthority(absl::string_view authority) {
  const size_t port = authority.find_last_not_of("0123456789");
  if (port != authority.npos && authority[port] == ':') authority = authority.substr(0, port);
  return authority == "[::1]" || storage::IsLoopbackHost(std::string(authority));
}

// Whether proxies add this header to what they pass on. `name` is in lower case.
bool IsProxyHeader(absl::string_view name) {
  return name == "forwarded" || name == "via" || absl::StartsWith(name, "forwarded-") ||
         absl::StartsWith(name, "x-forwarded") || absl::StartsWith(name, "x-original-") ||
         absl::EndsWith(name, "real-ip") || absl::EndsWith(name, "client-ip") ||
         absl::EndsWith(name, "connecting-ip");
}

// A server without tokens listens on loopback, which a proxy or a rebound DNS name opens to others.
absl::Status CheckIsFromThisMachine(const HttpRequest& request) {
  // Only a program that writes its own requests can leave the header out.
  if (request.headers.contains("host") && !IsLoopbackAuthority(request.Header("host"))) {
    return absl::PermissionDeniedError(
        "a server without tokens refuses requests for another Host; ask for localhost or "
        "127.0.0.1, or start it with --token-file");
  }
  for (const auto& [name, value] : request.headers) {
    if (!IsProxyHeader(name)) continue;
    return absl::PermissionDeniedError(
        "a server without tokens refuses requests that a proxy has forwarded; start it with "
        "--token-file");
  }
  return absl::OkStatus();
}

// A server without tokens trusts local programs, but a browser also acts for remote pages.
absl::Status CheckWithoutTokens(const HttpRequest& request, const Route& route) {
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
  // Browsers send no Origin with a GET that loads an image or a link.
  const absl::string_view site = request.Header("sec-fetch-site");
  if (site == "cross-site" || site == "same-site") {
    return absl::PermissionDeniedError(
        "a server without tokens does not answer a browser for other sites; use --token-file");
  }
  return CheckIsFromThisMachine(request);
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
      tokens->is_open() ? CheckWithoutTokens(request, route) : CheckCaller(result.caller, route);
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
