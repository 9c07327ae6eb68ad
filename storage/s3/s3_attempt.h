// One attempt at a request: a signed libcurl transfer, and the judgement of its reply.
//
// Thread-compatible.
#ifndef REPOTXN_STORAGE_S3_S3_ATTEMPT_H_
#define REPOTXN_STORAGE_S3_S3_ATTEMPT_H_

#include <curl/curl.h>

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "storage/s3/s3_client.h"
#include "storage/s3/s3_messages.h"

namespace repotxn::storage {

struct S3Request {
  std::string method;
  std::string name{};  // Of an object. Empty for the bucket itself.
  S3Query query{};
  absl::string_view body{};
  absl::string_view document{};  // The root element of a successful reply, if that has a body.
  // A request with a positive size is a download of that range.
  int64_t offset = 0;
  int64_t size = 0;
  bool is_slow = false;  // The server may be silent for the whole patience while it works.

  bool is_download() const { return size > 0; }
};

struct S3Reply {
  // A download appends to it as bytes arrive, and the next attempt asks only for the rest.
  std::string body;
  std::string etag;
};

class S3Attempt {
 public:
  // Adds the transfer to `multi`, which the caller drives. All arguments must outlive the attempt.
  S3Attempt(S3Client* client, CURLM* multi, const S3Request* request, S3Reply* reply,
            bool needs_new_connection);
  ~S3Attempt();
  S3Attempt(const S3Attempt&) = delete;
  S3Attempt& operator=(const S3Attempt&) = delete;

  // Tells the attempts on `multi` whose transfers have ended.
  static void CollectResults(CURLM* multi);

  // How many bytes of the two bodies have been transferred, with those of a resumed download.
  int64_t position() const;
  bool has_ended() const { return result_.has_value(); }
  // Call it once, after the end. The message has no secret.
  S3Outcome Conclude();

 private:
  static size_t OnBody(char* bytes, size_t /*one*/, size_t size, void* attempt);

  template <typename Value>
  void Set(CURLoption option, Value value);
  void AddHeader(absl::string_view name, absl::string_view value);
  void ConfigureConnection();
  void ConfigureRequest();
  int http_status() const;
  absl::string_view Header(const char* name) const;
  bool is_content() const { return request_.is_download() && http_status() / 100 == 2; }
  absl::Status CheckContentHeaders() const;
  absl::Status Receive(absl::string_view bytes);
  S3Outcome Judge();

  S3Client& client_;
  CURLM* const multi_;
  const S3Request& request_;
  S3Reply& reply_;
  const AwsCredentials credentials_;
  const int64_t resumed_bytes_;
  CURL* const easy_;
  curl_slist* headers_ = nullptr;
  std::array<char, CURL_ERROR_SIZE> curl_error_{};
  std::string text_;      // A body that is not the content of an object.
  absl::Status refusal_;  // Why Receive() ended the transfer.
  std::optional<CURLcode> result_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_S3_S3_ATTEMPT_H_
