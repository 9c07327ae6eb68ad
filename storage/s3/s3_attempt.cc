#include "storage/s3/s3_attempt.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <sys/socket.h>

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/os/descriptor_caches.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

// A page of the longest keys, fully escaped, is smaller.
constexpr size_t kS3DocumentBytesMax = 16 << 20;
constexpr long kCurlBufferBytes = 256 << 10;
// Servers and firewalls drop idle connections, the latter without telling either side.
constexpr long kIdleConnectionSeconds = 20;

curl_socket_t OpenCloseOnExec(void* /*context*/, curlsocktype /*purpose*/, curl_sockaddr* address) {
  return OpenDescriptors([address] {
    return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
  });
}

// Empty where OpenSSL's policy forbids MD5.
std::string Base64Md5(absl::string_view bytes) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned size = 0;
  if (EVP_Digest(bytes.data(), bytes.size(), digest.data(), &size, EVP_md5(), nullptr) != 1) {
    ERR_clear_error();
    return "";
  }
  return absl::Base64Escape({reinterpret_cast<const char*>(digest.data()), size});
}

}  // namespace

S3Attempt::S3Attempt(S3Client* client, CURLM* multi, const S3Request* request, S3Reply* reply,
                     bool needs_new_connection)
    : client_(*client),
      multi_(multi),
      request_(*request),
      reply_(*reply),
      credentials_(client->CurrentCredentials()),
      resumed_bytes_(std::ssize(reply->body)),
      easy_(curl_easy_init()) {
  REPOTXN_DCHECK(resumed_bytes_ == 0 || resumed_bytes_ < request_.size);
  ConfigureConnection();
  if (needs_new_connection) Set(CURLOPT_FRESH_CONNECT, 1L);
  ConfigureRequest();
  if (!has_ended() && curl_multi_add_handle(multi_, easy_) != CURLM_OK) result_ = CURLE_FAILED_INIT;
}

S3Attempt::~S3Attempt() {
  curl_multi_remove_handle(multi_, easy_);
  curl_easy_cleanup(easy_);
  curl_slist_free_all(headers_);
}

template <typename Value>
void S3Attempt::Set(CURLoption option, Value value) {
  if (const CURLcode set = curl_easy_setopt(easy_, option, value); set != CURLE_OK) result_ = set;
}

void S3Attempt::AddHeader(absl::string_view name, absl::string_view value) {
  // libcurl 7.88 would sign an empty header without sending it.
  if (value.empty()) return;
  if (curl_slist* longer = curl_slist_append(headers_, absl::StrCat(name, ": ", value).c_str())) {
    headers_ = longer;
  } else {
    result_ = CURLE_OUT_OF_MEMORY;
  }
}

void S3Attempt::ConfigureConnection() {
  Set(CURLOPT_PRIVATE, this);
  Set(CURLOPT_ERRORBUFFER, curl_error_.data());
  Set(CURLOPT_WRITEFUNCTION, &OnBody);
  Set(CURLOPT_WRITEDATA, this);
  Set(CURLOPT_OPENSOCKETFUNCTION, &OpenCloseOnExec);
  Set(CURLOPT_NOSIGNAL, 1L);
  // Otherwise cancelling a transfer waits for a name server that does not answer.
  Set(CURLOPT_QUICK_EXIT, 1L);
  // HTTP/2 would put all ranges on one connection, whose speed is what limits a download.
  Set(CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));
  Set(CURLOPT_MAXAGE_CONN, kIdleConnectionSeconds);
  if (request_.size > kCurlBufferBytes) Set(CURLOPT_BUFFERSIZE, kCurlBufferBytes);
  const bool has_bundle = !client_.ca_bundle().empty();
  if (has_bundle) Set(CURLOPT_CAINFO, client_.ca_bundle().c_str());
  char* system_bundle = nullptr;
  curl_easy_getinfo(easy_, CURLINFO_CAINFO, &system_bundle);
  if (has_bundle || system_bundle != nullptr) {
    // A bundle holds all authorities. With a directory as well, libcurl would parse the bundle anew
    // for each connection. A TLS library that refuses this option has no directory.
    curl_easy_setopt(easy_, CURLOPT_CAPATH, nullptr);
  }
}

void S3Attempt::ConfigureRequest() {
  Set(CURLOPT_URL, S3RequestUrl(client_.address(), request_.name, request_.query).c_str());
  Set(CURLOPT_CUSTOMREQUEST, request_.method.c_str());
  Set(CURLOPT_USERAGENT, "repotxn");
  Set(CURLOPT_AWS_SIGV4, absl::StrCat("aws:amz:", client_.region(), ":s3").c_str());
  Set(CURLOPT_USERNAME, credentials_.access_key.c_str());
  Set(CURLOPT_PASSWORD, credentials_.secret_key.c_str());
  AddHeader("x-amz-security-token", credentials_.session_token);
  AddHeader("x-amz-content-sha256", absl::BytesToHexString(Sha256(request_.body)));
  if (request_.method == "PUT" || request_.method == "POST") {
    Set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request_.body.size()));
    // With a null pointer, libcurl would read standard input.
    Set(CURLOPT_POSTFIELDS, request_.body.empty() ? "" : request_.body.data());
    AddHeader("Content-Type", "application/octet-stream");
  }
  // SeaweedFS does not compare a body with its signed hash, and Object Lock requires this header.
  if (request_.method == "PUT") AddHeader("Content-MD5", Base64Md5(request_.body));
  if (request_.is_download()) {
    const int64_t last = request_.offset + request_.size - 1;
    Set(CURLOPT_RANGE, absl::StrCat(request_.offset + resumed_bytes_, "-", last).c_str());
  }
  Set(CURLOPT_HTTPHEADER, headers_);
}

void S3Attempt::CollectResults(CURLM* multi) {
  int left = 0;
  while (const CURLMsg* message = curl_multi_info_read(multi, &left)) {
    void* attempt = nullptr;
    curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &attempt);
    if (message->msg == CURLMSG_DONE && REPOTXN_ALWAYS(attempt != nullptr)) {
      static_cast<S3Attempt*>(attempt)->result_ = message->data.result;
    }
  }
}

int64_t S3Attempt::position() const {
  curl_off_t sent = 0;
  curl_easy_getinfo(easy_, CURLINFO_SIZE_UPLOAD_T, &sent);
  return sent + std::ssize(reply_.body) + (http_status() / 100 == 2 ? std::ssize(text_) : 0);
}

int S3Attempt::http_status() const {
  long status = 0;
  curl_easy_getinfo(easy_, CURLINFO_RESPONSE_CODE, &status);
  return static_cast<int>(status);
}

absl::string_view S3Attempt::Header(const char* name) const {
  curl_header* header = nullptr;
  return curl_easy_header(easy_, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK ? header->value
                                                                                  : "";
}

size_t S3Attempt::OnBody(char* bytes, size_t /*one*/, size_t size, void* attempt) {
  S3Attempt& self = *static_cast<S3Attempt*>(attempt);
  self.refusal_.Update(self.Receive({bytes, size}));
  return self.refusal_.ok() ? size : 0;
}

absl::Status S3Attempt::CheckContentHeaders() const {
  std::optional<ContentRange> range = ParseContentRange(Header("Content-Range"));
  // A server may answer with the whole object. Its tag tells it from a proxy's error page.
  if (int64_t size = 0; !range.has_value() && http_status() == 200 && !Header("ETag").empty() &&
                        absl::SimpleAtoi(Header("Content-Length"), &size)) {
    range = {0, size, size};
  }
  const int64_t end = request_.offset + request_.size;
  if (range.has_value() && range->object_size < end) {
    return absl::OutOfRangeError(
        absl::StrCat("the object has only ", range->object_size, " bytes"));
  }
  if (!range.has_value() || range->begin != request_.offset + resumed_bytes_ || range->end > end) {
    return absl::UnavailableError("the reply is not the requested range");
  }
  return absl::OkStatus();
}

absl::Status S3Attempt::Receive(absl::string_view bytes) {
  const bool content = is_content();
  std::string& body = content ? reply_.body : text_;
  if (content && std::ssize(body) == resumed_bytes_) REPOTXN_RETURN_IF_ERROR(CheckContentHeaders());
  const size_t bytes_max = content ? static_cast<size_t>(request_.size) : kS3DocumentBytesMax;
  if (body.size() + bytes.size() > bytes_max) {
    return absl::UnavailableError("the reply is too long");
  }
  body.append(bytes.data(), bytes.size());
  return absl::OkStatus();
}

S3Outcome S3Attempt::Judge() {
  // An empty body does not reach Receive().
  if (result_ == CURLE_OK && is_content()) refusal_.Update(CheckContentHeaders());
  if (!refusal_.ok()) return {refusal_};
  if (is_content() && std::ssize(reply_.body) == request_.size) return {};
  if (result_ != CURLE_OK) {
    // The detailed text may quote the URL of a proxy, with its password.
    const absl::string_view detail = curl_error_.data();
    const bool is_fit = !detail.empty() && !absl::StrContains(detail, '@');
    return {absl::UnavailableError(is_fit ? detail : curl_easy_strerror(*result_)),
            result_ != CURLE_PEER_FAILED_VERIFICATION && result_ != CURLE_SSL_CACERT_BADFILE};
  }
  if (is_content()) return {absl::UnavailableError("the reply ended early"), true};

  S3Outcome outcome = JudgeS3Reply(http_status(), text_, request_.document);
  if (!outcome.status.ok()) return outcome;
  reply_.etag = std::string(Header("ETag"));
  if (request_.method == "PUT" && reply_.etag.empty()) {
    return {absl::UnavailableError("the reply has no ETag, so it is not from an S3 service")};
  }
  reply_.body = std::move(text_);
  return {};
}

S3Outcome S3Attempt::Conclude() {
  REPOTXN_DCHECK(has_ended());
  S3Outcome outcome = Judge();
  if (outcome.status.ok()) return outcome;
  absl::StatusCode code = outcome.status.code();
  std::string message(outcome.status.message());
  if (code == absl::StatusCode::kNotFound && !request_.is_download()) {
    // Only a download asks for an object. A listing gets this from an endpoint with a wrong path.
    code = absl::StatusCode::kUnavailable;
  } else if (code == absl::StatusCode::kPermissionDenied) {
    outcome.is_transient = client_.CurrentCredentials() != credentials_;
  } else if (code == absl::StatusCode::kUnavailable && request_.is_download() &&
             !outcome.is_transient && !outcome.code.empty() && http_status() / 100 == 4) {
    // Each service has its own errors for an object whose encryption key is disabled or gone.
    code = absl::StatusCode::kPermissionDenied;
  }
  if (const absl::string_view region = Header("x-amz-bucket-region");
      !region.empty() && region != client_.region()) {
    absl::StrAppend(&message, " (set AWS_REGION to ", region, ")");
  }
  // Some servers repeat parts of the request in their errors.
  outcome.status = {code, absl::StrReplaceAll(message, {{credentials_.secret_key, "***"},
                                                        {credentials_.session_token, "***"}})};
  return outcome;
}

}  // namespace repotxn::storage
