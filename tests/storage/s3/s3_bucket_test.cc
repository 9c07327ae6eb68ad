// Replies that a healthy service does not give.
#include "storage/s3/s3_bucket.h"

#include <fcntl.h>

#include <fstream>
#include <optional>

#include "storage/bucket/bucket_file.h"
#include "storage/bucket/bucket_rules.h"
#include "storage/bucket/long_command.h"
#include "storage/s3/s3_upload.h"
#include "tests/storage/bucket/bucket_helpers.h"
#include "tests/storage/s3/scripted_server.h"
#include "tests/support/temp_directory.h"

namespace repotxn::storage::bucket_test {
namespace {

Answer Http(int status, absl::string_view body, absl::string_view headers = "") {
  return {absl::StrCat("HTTP/1.1 ", status, " X\r\nContent-Length: ", body.size(), "\r\n", headers,
                       "\r\n", body)};
}
std::string Element(absl::string_view name, absl::string_view content) {
  return absl::StrCat("<", name, ">", content, "</", name, ">");
}
Answer Error(int status, absl::string_view code, absl::string_view message = "") {
  return Http(status,
              " \n" + Element("Error", Element("Code", code) + Element("Message", message)));
}
Answer Range(absl::string_view range, absl::string_view body) {
  return Http(206, body, absl::StrCat("Content-Range: bytes ", range, "\r\n"));
}
Answer Cut(Answer answer, size_t missing, bool closes = true) {
  answer.bytes.resize(answer.bytes.size() - missing);
  return {answer.bytes, closes};
}
Answer Stored() { return Http(200, "", "ETag: \"1\"\r\n"); }
Answer Begun() {
  return Http(200, Element("InitiateMultipartUploadResult", Element("UploadId", "u")));
}
Answer Page(absl::string_view key, size_t size, absl::string_view token = "") {
  const std::string row = Element("Key", key) + Element("Size", absl::StrCat(size)) +
                          Element("LastModified", "2020-01-01T00:00:00.000Z");
  return Http(200, Element("ListBucketResult",
                           Element("Contents", row) + Element("NextContinuationToken", token) +
                               Element("IsTruncated", token.empty() ? "false" : "true")));
}

class S3BucketTest : public ::testing::Test {
 protected:
  static constexpr size_t kTwoParts = (8 << 20) + 1;

  void WriteKeys(absl::string_view access_key) {
    std::ofstream(keys_) << "[default]\naws_access_key_id=" << access_key
                         << "\naws_secret_access_key=hidden-key\naws_session_token=hidden-token\n";
  }
  Bucket& ServeBy(ScriptedServer::Script script) {
    WriteKeys("first");
    server_.emplace(std::move(script));
    bucket_ = OpenS3Bucket("name/p", {server_->endpoint(), patience_},
                           {{"HOME", home_.path()}, {"AWS_SHARED_CREDENTIALS_FILE", keys_}})
                  .value();
    return *bucket_;
  }
  // The last answer is repeated.
  Bucket& Serve(const std::vector<Answer>& answers) {
    return ServeBy([answers](const std::string&, size_t index) {
      return answers[std::min(index, answers.size() - 1)];
    });
  }
  std::string LastHead() { return server_->heads().back(); }

  testing::TempDirectory home_;
  const std::string keys_ = home_.path() + "/keys";
  absl::Duration patience_ = absl::Hours(1);
  std::optional<ScriptedServer> server_;
  std::shared_ptr<Bucket> bucket_;
};

TEST_F(S3BucketTest, FinalErrorsHaveTheirCodesAndNoSecrets) {
  const std::pair<Answer, Code> cases[] = {
      {Error(404, "NoSuchKey"), Code::kNotFound},
      {Error(404, "NoSuchBucket"), Code::kFailedPrecondition},
      {Error(301, "PermanentRedirect"), Code::kFailedPrecondition},
      {Error(403, "SignatureDoesNotMatch", "hidden-key"), Code::kPermissionDenied},
      {Error(400, "ExpiredToken", "hidden-token"), Code::kPermissionDenied},
      {Error(507, "XMinioStorageFull"), Code::kResourceExhausted},
      {Http(404, "<html>NoSuchKey</html>"), Code::kUnavailable},
      {Http(404, ""), Code::kUnavailable},
      {Http(200, "ok"), Code::kUnavailable},
      {Http(200, "0123", "ETag: \"1\"\r\n"), Code::kUnavailable},
      {Range("0-1/9", "01"), Code::kUnavailable},
      {Range("1-2/9", "123"), Code::kUnavailable},
      {Range("1-1/2", "1"), Code::kOutOfRange},
  };
  for (const auto& [answer, code] : cases) {
    const absl::Status status = Read(Serve({answer}), "a", 1, 2).status();
    EXPECT_THAT(status, StatusIs(code)) << answer.bytes;
    EXPECT_THAT(status.ToString(), Not(HasSubstr("hidden")));
    EXPECT_EQ(server_->heads().size(), 1U);
  }
  EXPECT_THAT(Serve({Http(404, "")}).Delete("a", {}), StatusIs(Code::kUnavailable));
  EXPECT_THAT(StatObject(Serve({Error(404, "NoSuchKey")}), "a"), StatusIs(Code::kUnavailable));
  EXPECT_THAT(PutBytes(Serve({Http(200, "")}), "a", "x"), StatusIs(Code::kUnavailable));
}

TEST_F(S3BucketTest, RetriesOnOneConnectionThatChildrenDoNotInherit) {
  Serve({Error(503, "SlowDown"), Http(429, ""), Error(400, "BadDigest"), Stored()});
  ASSERT_OK(PutBytes(*bucket_, "a", "x"));
  ASSERT_OK(PutBytes(*bucket_, "b", "abc"));
  EXPECT_THAT(LastHead(), HasSubstr("x-amz-content-sha256: ba7816bf"));
  EXPECT_THAT(LastHead(), HasSubstr("x-amz-content-sha256;x-amz-date;x-amz-security-token,"));
  EXPECT_EQ(server_->connections(), 1U);
  int fd = 0;
  while (fd < 1024 && !server_->IsPeerOf(fd)) ++fd;
  EXPECT_EQ(fcntl(fd, F_GETFD), FD_CLOEXEC);
}

TEST_F(S3BucketTest, GivesUpWithoutProgress) {
  patience_ = absl::Milliseconds(150);
  for (const Answer& answer : {Error(503, "SlowDown"), Answer{"", true}, Answer{""}}) {
    EXPECT_THAT(PutBytes(Serve({answer}), "a", "x"), StatusIs(Code::kUnavailable));
    EXPECT_THAT(Read(*bucket_, "a", 0, 1), StatusIs(Code::kUnavailable));
    EXPECT_LT(server_->heads().size(), 20U);
  }
}

TEST_F(S3BucketTest, ASilentRequestIsRepeatedOnANewConnection) {
  patience_ = absl::Seconds(2);
  EXPECT_OK(PutBytes(Serve({Answer{""}, Stored()}), "a", "x"));
  EXPECT_EQ(server_->connections(), 2U);
}

TEST_F(S3BucketTest, ATemporaryRedirectIsRetriedAtTheConfiguredAddress) {
  EXPECT_OK(PutBytes(Serve({Http(307, "", "Location: /elsewhere\r\n"), Stored()}), "a", "x"));
  EXPECT_THAT(LastHead(), HasSubstr("PUT /name/p/a "));
  EXPECT_EQ(server_->connections(), 2U);
}

TEST_F(S3BucketTest, ALongCommandOutlastsAnOutageOnceABucketHasAnswered) {
  const LongCommand patient;
  EXPECT_FALSE(LongCommand::IsPatient());
  ASSERT_OK(PutBytes(Serve({Stored()}), "a", "x"));
  // The pauses after four failures are longer than this.
  patience_ = absl::Milliseconds(150);
  const Answer down = Error(503, "ServiceUnavailable");
  EXPECT_OK(PutBytes(Serve({down, down, down, down, Stored()}), "a", "x"));
}

TEST_F(S3BucketTest, CancellationEndsAWait) {
  CancellationSource source;
  ServeBy([source](const std::string&, size_t) mutable {
    source.request_stop();
    return Answer{""};
  });
  EXPECT_THAT(Read(*bucket_, "a", 0, 1, source.get_token()), StatusIs(Code::kCancelled));
}

TEST_F(S3BucketTest, TellsARefusedObjectFromRefusedCredentialsAndThrottling) {
  const std::pair<Answer, bool> cases[] = {
      {Error(403, "AccessDenied"), false},          {Error(403, "InvalidObjectState"), false},
      {Error(400, "KMS.DisabledException"), false}, {Error(403, "InvalidAccessKeyId"), true},
      {Error(400, "ExpiredToken"), true},
  };
  for (const auto& [answer, blames_credentials] : cases) {
    const absl::Status status = Read(Serve({answer}), "a", 1, 2).status();
    EXPECT_THAT(status, StatusIs(Code::kPermissionDenied));
    EXPECT_EQ(BlamesCredentials(status), blames_credentials) << status;
  }
  Serve({Error(400, "KMS.ThrottlingException"), Range("1-2/9", "12")});
  EXPECT_THAT(Read(*bucket_, "a", 1, 2), IsOkAndHolds("12"));
}

TEST_F(S3BucketTest, DownloadResumesAfterACutAnErrorAndAStall) {
  patience_ = absl::Seconds(4);
  Serve({Cut(Range("1-6/9", "123456"), 4), Error(500, "InternalError"),
         Cut(Range("3-6/9", "3456"), 2, /*closes=*/false), Range("5-6/9", "56")});
  EXPECT_THAT(Read(*bucket_, "a", 1, 6), IsOkAndHolds("123456"));
  EXPECT_THAT(LastHead(), HasSubstr("Range: bytes=5-6"));
}

TEST_F(S3BucketTest, RangesRunSideBySideAndArriveInOrder) {
  const std::string first = Pattern(8 << 20);
  ServeBy([&, has_second = false](const std::string& head, size_t) mutable {
    if (absl::StrContains(head, "bytes=0-")) {
      return has_second ? Range("0-8388607/8388609", first) : Error(503, "SlowDown");
    }
    has_second = true;
    return Range("8388608-8388608/8388609", "!");
  });
  EXPECT_TRUE(Read(*bucket_, "a", 0, (8 << 20) + 1).value_or("") == first + "!");
}

TEST_F(S3BucketTest, ListingIsCompleteOrFails) {
  Serve({Page("p/a", 1, "1"), Page("p/folder/", 0, "2"), Page("q/c", 1, "a+b/&amp;="),
         Http(200, "<ListBucketResult><IsTruncated>false</IsTruncated>"), Page("p/b", 1)});
  EXPECT_THAT(Names(*bucket_, ""), IsOkAndHolds("a b"));
  EXPECT_THAT(
      LastHead(),
      HasSubstr("?continuation-token=a%2Bb%2F%26%3D&list-type=2&max-keys=1000&prefix=p%2F "));
  EXPECT_THAT(Names(Serve({Page("p/a", 1, "same")}), ""), StatusIs(Code::kUnavailable));
  EXPECT_THAT(Names(Serve({Http(200, "<ListBucketResult/>")}), ""), StatusIs(Code::kUnavailable));
}

TEST_F(S3BucketTest, ErrorInASuccessfulCompletionCounts) {
  Serve({Begun(), Stored(), Stored(), Error(200, "InternalError"), Http(200, "  "),
         Error(200, "InvalidPart"), Http(204, "")});
  EXPECT_THAT(PutBytes(*bucket_, "a", Pattern(kTwoParts)).ToString(), HasSubstr("InvalidPart"));
  EXPECT_THAT(LastHead(), HasSubstr("DELETE /name/p/a?uploadId=u "));
}

TEST_F(S3BucketTest, LostCompletionIsSettledByTheObject) {
  for (const size_t size : {kTwoParts, kTwoParts - 1}) {
    Serve({Begun(),
           Stored(),
           Stored(),
           {"", true},
           Error(404, "NoSuchUpload"),
           Page("p/a", size),
           Http(204, "")});
    EXPECT_EQ(PutBytes(*bucket_, "a", Pattern(kTwoParts)).ok(), size == kTwoParts);
  }
}

TEST_F(S3BucketTest, PartsStayWithinTheLimits) {
  size_t total = 0;
  for (size_t part = 0; part < 10'000; ++part) total += S3PartBytes(part);
  EXPECT_EQ(total >> 30, 351U);
  EXPECT_EQ(S3PartBytes(10'000), 0U);
}

TEST_F(S3BucketTest, AbortsOnlyOldUploadsBelowThePrefix) {
  const auto page = [](const char* key, const std::string& year, const char* is_truncated) {
    const std::string row = Element("Key", key) + Element("UploadId", year) +
                            Element("Initiated", year + "-01-01T00:00:00Z");
    return Http(200,
                Element("ListMultipartUploadsResult",
                        Element("Upload", row) + Element("IsTruncated", is_truncated) +
                            Element("NextKeyMarker", key) + Element("NextUploadIdMarker", year)));
  };
  Serve({page("o/a", "2000", "true"), page("p/a", "2030", "true"), page("p/b", "2001", "false"),
         Error(404, "NoSuchUpload")});
  ASSERT_OK(bucket_->DeleteAbandonedUploads("", absl::FromUnixSeconds(1'700'000'000), {}));
  EXPECT_THAT(server_->heads().at(2),
              HasSubstr("?key-marker=p%2Fa&prefix=p%2F&upload-id-marker=2030&uploads= "));
  EXPECT_THAT(LastHead(), HasSubstr("DELETE /name/p/b?uploadId=2001 "));
}

TEST_F(S3BucketTest, FollowsRotatedCredentials) {
  ServeBy([this](const std::string& head, size_t) {
    if (absl::StrContains(head, "Credential=second/")) return Http(204, "");
    WriteKeys("second");
    return Error(400, "ExpiredToken");
  });
  EXPECT_OK(bucket_->Delete("a", {}));
  std::ofstream(keys_) << "[defa";
  EXPECT_OK(bucket_->Delete("a", {}));
  EXPECT_EQ(server_->heads().size(), 3U);
}

}  // namespace
}  // namespace repotxn::storage::bucket_test
