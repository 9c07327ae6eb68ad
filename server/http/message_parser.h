// Parses one HTTP/1.x message as its bytes arrive, and writes message heads.
//
// Time is linear in the input, and memory is bounded by kHeadBytesMax: the body is handed to the
// caller piece by piece. Thread-compatible.
#ifndef REPOTXN_HTTP_MESSAGE_PARSER_H_
#define REPOTXN_HTTP_MESSAGE_PARSER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"

namespace repotxn::http {

// The start line and all header fields. It also bounds a chunk header and the trailer.
inline constexpr size_t kHeadBytesMax = 32 << 10;
inline constexpr size_t kTargetBytesMax = 8 << 10;
inline constexpr size_t kHeaderFieldsMax = 100;

using HeaderList = std::vector<std::pair<std::string, std::string>>;

struct Head {
  std::string method;  // Of a request.
  std::string target;  // Of a request, as sent.
  int status = 0;      // Of a response.
  bool is_http_1_0 = false;
  // Names are in lower case and values as sent. Of a repeated field, the first.
  std::map<std::string, std::string> headers;
  std::optional<uint64_t> content_length;
  bool keeps_alive = false;
};

// Why a message was refused.
struct ParseError {
  int status = 400;  // The response that a server gives.
  std::string message;
};

class MessageParser {
 public:
  enum class Kind : uint8_t { kRequest, kResponse };

  explicit MessageParser(Kind kind);
  ~MessageParser();

  // Takes the next bytes of the connection, and appends those of the body, without chunk framing,
  // to `*body`. Bytes after the end of the message are kept for TakeRest(). Does nothing once
  // there is an error.
  void Feed(absl::string_view bytes, std::string* body);
  // Reports that the peer closed the connection. That ends a response without a length, and is an
  // error in the middle of any other message.
  void FeedEnd();

  const std::optional<ParseError>& error() const { return error_; }
  bool has_head() const { return has_head_; }
  // Complete once has_head(). After an error it holds what was read.
  const Head& head() const { return head_; }
  bool is_complete() const;
  size_t buffered_bytes() const { return input_.size(); }

  // The start of the next message.
  std::string TakeRest() { return std::exchange(input_, {}); }

 private:
  class Syntax;
  template <bool kIsRequest>
  class BeastSyntax;

  void ParseHead();
  void ParseBody(std::string* body);

  const Kind kind_;
  std::string input_;
  // How much of input_ is known not to contain the end of the head.
  size_t scanned_ = 0;
  // Created when the head is complete, so that an idle connection costs little.
  std::unique_ptr<Syntax> syntax_;
  Head head_;
  bool has_head_ = false;
  std::optional<ParseError> error_;
};

// These return a head with its final empty line. A control character in a field becomes a space, so
// that no value can add a field.
std::string RequestHead(absl::string_view method, absl::string_view target,
                        const HeaderList& headers);
std::string ResponseHead(int status, const HeaderList& headers);

// Appends one chunk. Empty `bytes` make the last one.
void AppendChunk(absl::string_view bytes, std::string* out);

}  // namespace repotxn::http

#endif  // REPOTXN_HTTP_MESSAGE_PARSER_H_
