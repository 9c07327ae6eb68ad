#include "server/http/message_parser.h"

#include <algorithm>
#include <boost/beast/http/basic_parser.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/status.hpp>
#include <boost/version.hpp>
#include <limits>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace repotxn::http {
namespace {

namespace beast = boost::beast;

absl::string_view View(beast::string_view text) { return {text.data(), text.size()}; }

ParseError TargetTooLong() {
  return {414, absl::StrCat("the URL is too long: expected at most ", kTargetBytesMax, " bytes")};
}

// A proxy and this parser could choose different copies of these, which is how requests are
// smuggled.
bool MustBeUnique(absl::string_view name) {
  return name == "content-length" || name == "transfer-encoding" || name == "content-encoding" ||
         name == "host";
}

std::string WithFields(std::string head, const HeaderList& headers) {
  for (const auto& [name, value] : headers) {
    std::string line = absl::StrCat(name, ": ", value);
    std::replace_if(
        line.begin(), line.end(),
        [](char c) { return c != '\t' && absl::ascii_iscntrl(static_cast<unsigned char>(c)); },
        ' ');
    absl::StrAppend(&head, line, "\r\n");
  }
  head += "\r\n";
  return head;
}

}  // namespace

// Hides whether Beast's parser is the one for requests or for responses.
class MessageParser::Syntax {
 public:
  virtual ~Syntax() = default;
  // Parses the head or one element of the body. Returns the bytes used: 0 if it needs more.
  virtual size_t Put(absl::string_view bytes, std::string* body) = 0;
  virtual void PutEnd() = 0;
  virtual bool IsDone() const = 0;
};

template <bool kIsRequest>
class MessageParser::BeastSyntax final : public Syntax,
                                         private beast::http::basic_parser<kIsRequest> {
 public:
  BeastSyntax(Head* head, std::optional<ParseError>* error) : head_(head), error_(error) {
    this->header_limit(kHeadBytesMax);
    this->body_limit(std::numeric_limits<uint64_t>::max());
  }

  size_t Put(absl::string_view bytes, std::string* body) override {
    body_ = body;
    beast::error_code code;
    const size_t used = this->put(boost::asio::const_buffer(bytes.data(), bytes.size()), code);
    if (code && code != beast::http::error::need_more) Refuse(code);
    return used;
  }
  void PutEnd() override {
    beast::error_code code;
    this->put_eof(code);
    if (code) Refuse(code);
  }
  bool IsDone() const override { return this->is_done(); }

 private:
  void Refuse(ParseError error) {
    if (!error_->has_value()) *error_ = std::move(error);
  }
  void Refuse(const beast::error_code& code) {
    Refuse(ParseError{400, absl::StrCat("malformed HTTP message: ", code.message())});
  }

  void on_request_impl(beast::http::verb, beast::string_view method, beast::string_view target,
                       int version, beast::error_code&) override {
    head_->method = std::string(View(method));
    head_->target = std::string(View(target).substr(0, kTargetBytesMax));
    head_->is_http_1_0 = version == 10;
    if (target.size() > kTargetBytesMax) Refuse(TargetTooLong());
  }
  void on_response_impl(int status, beast::string_view, int version, beast::error_code&) override {
    head_->status = status;
    head_->is_http_1_0 = version == 10;
  }
  void on_field_impl(beast::http::field, beast::string_view name, beast::string_view value,
                     beast::error_code&) override {
    if (is_in_body_) return;  // Trailer fields are ignored.
    if (++fields_ > kHeaderFieldsMax) {
      return Refuse(ParseError{
          431, absl::StrCat("too many header fields: expected at most ", kHeaderFieldsMax)});
    }
    const auto [field, is_new] =
        head_->headers.emplace(absl::AsciiStrToLower(View(name)), View(value));
    if (!is_new && MustBeUnique(field->first)) {
      Refuse(ParseError{400, absl::StrCat("repeated header field ", field->first)});
    }
  }
#if BOOST_VERSION >= 109000
  void on_trailer_field_impl(beast::http::field, beast::string_view, beast::string_view,
                             beast::error_code&) override {}
#endif
  void on_header_impl(beast::error_code&) override {
    is_in_body_ = true;
    head_->keeps_alive = this->keep_alive();
    if (const auto length = this->content_length()) head_->content_length = *length;
    const auto coding = head_->headers.find("transfer-encoding");
    if (coding == head_->headers.end()) return;
    if (head_->headers.contains("content-length") || head_->is_http_1_0) {
      Refuse(ParseError{400, "ambiguous body length"});
    } else if (!absl::EqualsIgnoreCase(coding->second, "chunked")) {
      Refuse(ParseError{501, "unknown transfer encoding: expected chunked"});
    }
  }
  size_t on_body_impl(beast::string_view bytes, beast::error_code&) override {
    body_->append(bytes.data(), bytes.size());
    return bytes.size();
  }
  size_t on_chunk_body_impl(uint64_t, beast::string_view bytes, beast::error_code& code) override {
    return on_body_impl(bytes, code);
  }
  void on_body_init_impl(const boost::optional<uint64_t>&, beast::error_code&) override {}
  void on_chunk_header_impl(uint64_t, beast::string_view, beast::error_code&) override {}
  void on_finish_impl(beast::error_code&) override {}

  Head* const head_;
  std::optional<ParseError>* const error_;
  std::string* body_ = nullptr;
  size_t fields_ = 0;
  bool is_in_body_ = false;
};

MessageParser::MessageParser(Kind kind) : kind_(kind) {}
MessageParser::~MessageParser() = default;

bool MessageParser::is_complete() const { return has_head_ && !error_ && syntax_->IsDone(); }

void MessageParser::Feed(absl::string_view bytes, std::string* body) {
  if (error_) return;
  input_.append(bytes.data(), bytes.size());
  if (!has_head_) ParseHead();
  if (has_head_) ParseBody(body);
}

void MessageParser::FeedEnd() {
  if (error_ || is_complete()) return;
  if (has_head_) return syntax_->PutEnd();
  error_ = ParseError{400, "the connection closed before the end of the header"};
}

void MessageParser::ParseHead() {
  // Some clients send an empty line after a body.
  if (scanned_ == 0) input_.erase(0, input_.find_first_not_of("\r\n"));
  if (input_.empty()) return;
  // Answers a TLS handshake at once; it has no empty line to wait for.
  if (!absl::ascii_isalpha(static_cast<unsigned char>(input_[0]))) {
    error_ = ParseError{400, "malformed HTTP message: expected plain HTTP/1.1"};
    return;
  }

  // Beast enforces its limit for each call, not for the whole head, so it gets the head at once.
  const absl::string_view window = absl::string_view(input_).substr(0, kHeadBytesMax);
  const size_t from = scanned_ - std::min<size_t>(scanned_, 2);
  const size_t last_line = std::min(window.find("\n\r\n", from), window.find("\n\n", from));
  scanned_ = window.size();
  if (last_line == absl::string_view::npos) {
    if (window.size() < kHeadBytesMax) return;
    error_ = absl::StrContains(window, '\n')
                 ? ParseError{431, absl::StrCat("the header is too large: expected at most ",
                                                kHeadBytesMax, " bytes")}
                 : TargetTooLong();
    return;
  }

  if (kind_ == Kind::kRequest) {
    syntax_ = std::make_unique<BeastSyntax<true>>(&head_, &error_);
  } else {
    syntax_ = std::make_unique<BeastSyntax<false>>(&head_, &error_);
  }
  const size_t size = window.find('\n', last_line + 1) + 1;
  if (syntax_->Put(window.substr(0, size), nullptr) != size && !error_) {
    error_ = ParseError{400, "malformed HTTP message: expected lines that end with CRLF"};
  }
  input_.erase(0, size);
  has_head_ = !error_;
}

void MessageParser::ParseBody(std::string* body) {
  absl::string_view rest = input_;
  while (!rest.empty() && !error_ && !syntax_->IsDone()) {
    const absl::string_view window = rest.substr(0, kHeadBytesMax);
    const size_t used = syntax_->Put(window, body);
    rest.remove_prefix(used);
    if (used > 0) continue;
    if (window.size() == kHeadBytesMax && !error_) {
      error_ = ParseError{400, "a chunk header or the trailer is too large"};
    }
    break;
  }
  // Swapping releases the buffer, which a slow connection would otherwise keep.
  std::string(rest).swap(input_);
}

std::string RequestHead(absl::string_view method, absl::string_view target,
                        const HeaderList& headers) {
  return WithFields(absl::StrCat(method, " ", target, " HTTP/1.1\r\n"), headers);
}

std::string ResponseHead(int status, const HeaderList& headers) {
  const auto reason = beast::http::obsolete_reason(static_cast<beast::http::status>(status));
  return WithFields(absl::StrCat("HTTP/1.1 ", status, " ", View(reason), "\r\n"), headers);
}

void AppendChunk(absl::string_view bytes, std::string* out) {
  absl::StrAppend(out, absl::Hex(bytes.size()), "\r\n", bytes, "\r\n");
}

}  // namespace repotxn::http
