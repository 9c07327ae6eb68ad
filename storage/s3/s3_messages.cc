#include "storage/s3/s3_messages.h"

#include <pugixml.hpp>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace repotxn::storage {
namespace {

struct KnownS3Error {
  absl::string_view name;
  absl::StatusCode code;
};

// These are the errors whose HTTP status misleads. Those that are kUnavailable are transient.
constexpr KnownS3Error kKnownS3Errors[] = {
    {"NoSuchKey", absl::StatusCode::kNotFound},
    {"InvalidRange", absl::StatusCode::kOutOfRange},
    {"NoSuchBucket", absl::StatusCode::kFailedPrecondition},
    {"InvalidBucketName", absl::StatusCode::kFailedPrecondition},
    {"PermanentRedirect", absl::StatusCode::kFailedPrecondition},
    {"AuthorizationHeaderMalformed", absl::StatusCode::kFailedPrecondition},
    {"IllegalLocationConstraintException", absl::StatusCode::kFailedPrecondition},
    {"AccessDenied", absl::StatusCode::kPermissionDenied},
    {"ExpiredToken", absl::StatusCode::kPermissionDenied},
    {"InvalidToken", absl::StatusCode::kPermissionDenied},
    {"TokenRefreshRequired", absl::StatusCode::kPermissionDenied},
    {"QuotaExceeded", absl::StatusCode::kResourceExhausted},
    {"XMinioAdminBucketQuotaExceeded", absl::StatusCode::kResourceExhausted},
    {"InternalError", absl::StatusCode::kUnavailable},
    {"ServiceUnavailable", absl::StatusCode::kUnavailable},
    {"SlowDown", absl::StatusCode::kUnavailable},
    {"Throttling", absl::StatusCode::kUnavailable},
    {"ThrottlingException", absl::StatusCode::kUnavailable},
    {"KMS.ThrottlingException", absl::StatusCode::kUnavailable},
    {"RequestLimitExceeded", absl::StatusCode::kUnavailable},
    {"RequestThrottled", absl::StatusCode::kUnavailable},
    {"RequestTimeout", absl::StatusCode::kUnavailable},
    {"OperationAborted", absl::StatusCode::kUnavailable},
    {"IncompleteBody", absl::StatusCode::kUnavailable},
    {"BadDigest", absl::StatusCode::kUnavailable},
    {"XAmzContentSHA256Mismatch", absl::StatusCode::kUnavailable},
};

// A malformed or incomplete document has no elements. pugixml expands no declared entities.
pugi::xml_document ParseS3Xml(absl::string_view body) {
  pugi::xml_document xml;
  if (!xml.load_buffer(body.data(), body.size(), pugi::parse_default, pugi::encoding_utf8)) {
    xml.reset();
  }
  return xml;
}

std::optional<absl::Time> ParseS3Time(absl::string_view text) {
  absl::Time time;
  if (!absl::ParseTime(absl::RFC3339_full, text, &time, nullptr)) return std::nullopt;
  return time;
}

absl::Status MalformedListing() { return absl::UnavailableError("the listing is malformed"); }

// A listing must say that it is complete, since a caller takes what is missing for deleted.
bool IsLastPage(const pugi::xml_node& page) {
  return absl::EqualsIgnoreCase(page.child_value("IsTruncated"), "false");
}

}  // namespace

S3Outcome JudgeS3Reply(int http_status, absl::string_view body, absl::string_view document) {
  const pugi::xml_document xml = ParseS3Xml(body);
  const pugi::xml_node error = xml.child("Error");
  // S3 sends the status of a slow request early, so an error may follow in the body.
  if (http_status / 100 == 2 && error.empty()) {
    if (document.empty() ? absl::StripAsciiWhitespace(body).empty()
                         : document == xml.document_element().name()) {
      return {};
    }
    return {absl::UnavailableError("the reply is incomplete, or not from an S3 service"), true};
  }
  const std::string name = error.child_value("Code");
  std::string message = absl::StrCat("HTTP ", http_status);
  if (!name.empty()) absl::StrAppend(&message, " ", name, ": ", error.child_value("Message"));
  for (const KnownS3Error& known : kKnownS3Errors) {
    if (known.name == name) {
      return {{known.code, message}, known.code == absl::StatusCode::kUnavailable, name};
    }
  }
  if (http_status == 401 || http_status == 403) {
    return {absl::PermissionDeniedError(message), false, name};
  }
  if (http_status == 307) {
    // The request has reached the wrong server, and a new connection may reach the right one.
    // Following the redirect would show the token and the data to a host that nobody configured.
    return {absl::UnavailableError(message + " (redirects are not followed; check the endpoint)"),
            /*is_transient=*/true, name, /*needs_new_connection=*/true};
  }
  if (http_status == 507) return {absl::ResourceExhaustedError(message), false, name};
  const bool is_transient =
      http_status == 408 || http_status == 429 || (http_status >= 500 && http_status != 501);
  return {absl::UnavailableError(message), is_transient, name};
}

std::optional<ContentRange> ParseContentRange(absl::string_view header) {
  using Halves = std::pair<absl::string_view, absl::string_view>;
  if (!absl::ConsumePrefix(&header, "bytes ")) return std::nullopt;
  const Halves whole = absl::StrSplit(header, absl::MaxSplits('/', 1));
  const Halves ends = absl::StrSplit(whole.first, absl::MaxSplits('-', 1));
  ContentRange range;
  int64_t last = 0;
  if (!absl::SimpleAtoi(ends.first, &range.begin) || !absl::SimpleAtoi(ends.second, &last) ||
      !absl::SimpleAtoi(whole.second, &range.object_size) || last < range.begin ||
      last >= range.object_size) {
    return std::nullopt;
  }
  range.end = last + 1;
  return range;
}

absl::StatusOr<S3Page<BucketObject>> ParseObjectPage(absl::string_view body) {
  const pugi::xml_document xml = ParseS3Xml(body);
  const pugi::xml_node root = xml.child("ListBucketResult");
  S3Page<BucketObject> page;
  for (const pugi::xml_node& row : root.children("Contents")) {
    const std::optional<absl::Time> modified = ParseS3Time(row.child_value("LastModified"));
    int64_t size = 0;
    if (row.child("Key").empty() || !modified.has_value() ||
        !absl::SimpleAtoi(row.child_value("Size"), &size) || size < 0) {
      return MalformedListing();
    }
    page.rows.push_back({row.child_value("Key"), size, *modified});
  }
  if (IsLastPage(root)) return page;
  const std::string token = root.child_value("NextContinuationToken");
  if (token.empty()) return MalformedListing();
  page.next = {{"continuation-token", token}};
  return page;
}

absl::StatusOr<S3Page<UnfinishedUpload>> ParseUploadPage(absl::string_view body) {
  const pugi::xml_document xml = ParseS3Xml(body);
  const pugi::xml_node root = xml.child("ListMultipartUploadsResult");
  S3Page<UnfinishedUpload> page;
  for (const pugi::xml_node& row : root.children("Upload")) {
    page.rows.push_back({row.child_value("Key"), row.child_value("UploadId"),
                         ParseS3Time(row.child_value("Initiated"))});
    // Without an id, the request to abort the upload might delete the object.
    if (page.rows.back().id.empty()) return MalformedListing();
  }
  if (IsLastPage(root)) return page;
  page.next = {{"key-marker", root.child_value("NextKeyMarker")},
               {"upload-id-marker", root.child_value("NextUploadIdMarker")}};
  std::erase_if(page.next, [](const auto& parameter) { return parameter.second.empty(); });
  if (page.next.empty()) return MalformedListing();
  return page;
}

absl::StatusOr<std::string> ParseUploadId(absl::string_view body) {
  std::string id = ParseS3Xml(body).document_element().child_value("UploadId");
  if (id.empty()) return absl::UnavailableError("the reply has no upload id");
  return id;
}

std::optional<absl::Time> ParseFirstPartTime(absl::string_view body) {
  return ParseS3Time(ParseS3Xml(body).document_element().child("Part").child_value("LastModified"));
}

std::string CompletionDocument(absl::Span<const std::string> etags) {
  std::string xml = R"(<CompleteMultipartUpload xmlns="http://s3.amazonaws.com/doc/2006-03-01/">)";
  for (size_t i = 0; i < etags.size(); ++i) {
    absl::StrAppend(&xml, "<Part><PartNumber>", i + 1, "</PartNumber><ETag>",
                    absl::StrReplaceAll(etags[i], {{"&", "&amp;"}, {"<", "&lt;"}, {">", "&gt;"}}),
                    "</ETag></Part>");
  }
  return xml + "</CompleteMultipartUpload>";
}

}  // namespace repotxn::storage
