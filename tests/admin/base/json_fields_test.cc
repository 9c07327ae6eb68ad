// Goal: a body means one thing or is refused with the field that is wrong. Fails when anything is
// guessed, ignored or read twice.
#include "server/admin/base/json_fields.h"

#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "locks/check_result.h"
#include "locks/verdict.h"
#include "objects/error_detail.h"
#include "server/admin/base/error_json.h"
#include "server/admin/routes/commit_reply.h"
#include "storage/base/client_message.h"
#include "tests/support/status_matchers.h"

namespace repotxn::admin {
namespace {

using repotxn::testing::IsOk;
using repotxn::testing::IsOkAndHolds;
using repotxn::testing::StatusIs;
using ::testing::ElementsAre;

constexpr absl::StatusCode kInvalid = absl::StatusCode::kInvalidArgument;

TEST(JsonFieldsTest, GivesFieldsByTypeAndIsContentWhenAllWereAskedFor) {
  ASSERT_OK_AND_ASSIGN(JsonFields fields, JsonFields::Parse(
      R"({"text":"a","flag":true,"raw_hex":"00Ff","list":["x","y"],"items":[{"name":"n"}]})"));
  EXPECT_THAT(fields.String("text"), IsOkAndHolds(std::string("a")));
  EXPECT_THAT(fields.Finish(), StatusIs(kInvalid));
  EXPECT_THAT(fields.BoolOr("flag", false), IsOkAndHolds(true));
  EXPECT_THAT(fields.Bytes("raw"), IsOkAndHolds(std::string("\0\xff", 2)));
  ASSERT_OK_AND_ASSIGN(const auto list, fields.OptionalStrings("list"));
  EXPECT_THAT(*list, ElementsAre("x", "y"));
  ASSERT_OK_AND_ASSIGN(std::vector<JsonFields> items, fields.Objects("items"));
  EXPECT_THAT(items[0].Finish(), StatusIs(kInvalid));
  EXPECT_THAT(items[0].String("name"), IsOkAndHolds(std::string("n")));
  EXPECT_THAT(items[0].Finish(), IsOk());
  EXPECT_THAT(fields.StringOr("absent", "fallback"), IsOkAndHolds(std::string("fallback")));
  EXPECT_THAT(fields.Finish(), IsOk());
}

TEST(JsonFieldsTest, RefusesDocumentsThatAreNone) {
  std::string deep = "1";
  for (int i = 0; i < 20; ++i) deep = "[" + deep + "]";
  for (const std::string& text :
       {std::string(), std::string("[]"), std::string("{"), std::string("{} x"), std::string("null"),
        std::string(R"({"a":1,"a":1})"), std::string(R"({"o":{"a":1,"a":2}})"), "{\"a\":" + deep + "}",
        std::string("{\"a\":\"\xff\"}"), std::string(R"({'a':1})"), std::string(R"({"a":1,})")}) {
    EXPECT_THAT(JsonFields::Parse(text), StatusIs(kInvalid)) << text;
  }
  EXPECT_THAT(JsonFields::Parse(std::string(kBodyBytesMax + 1, ' ')),
              StatusIs(absl::StatusCode::kResourceExhausted));
}

TEST(JsonFieldsTest, NamesTheFieldThatIsWrong) {
  ASSERT_OK_AND_ASSIGN(JsonFields fields, JsonFields::Parse(
      R"({"number":1,"text":"a","text_hex":"61","bad_hex":"6","list":[1],"items":[1]})"));
  const std::vector<std::pair<absl::Status, std::string>> faults = {
      {fields.String("absent").status(), "absent"},
      {fields.String("number").status(), "number"},
      {fields.BoolOr("text", true).status(), "text"},
      {fields.Bytes("text").status(), "text"},
      {fields.Bytes("bad").status(), "bad_hex"},
      {fields.Bytes("none").status(), "none"},
      {fields.OptionalStrings("list").status(), "list"},
      {fields.OptionalStrings("text").status(), "text"},
      {fields.Objects("items").status(), "items"},
      {fields.Objects("absent").status(), "absent"}};
  for (const auto& [status, field] : faults) {
    EXPECT_THAT(status, StatusIs(kInvalid));
    EXPECT_EQ(objects::ErrorDetail(status, "field"), field);
  }
}

// Goal: whatever a write came to, its answer tells the outcome, and what to do next.
TEST(CommitReplyTest, TellsEachOutcome) {
  const TransactionId id = *TransactionId::FromHex(std::string(32, 'a'));
  const auto reply = [&](txn::CommitOutcome outcome, absl::Status status) {
    txn::CommitResult result;
    result.outcome = outcome;
    result.lsn = wal::Lsn(outcome == txn::CommitOutcome::kCommitted ? 7 : 0);
    result.transaction_id = id;
    result.status = std::move(status);
    return ResultReply(result, 201);
  };

  const Reply committed = reply(txn::CommitOutcome::kCommitted, absl::OkStatus());
  EXPECT_EQ(committed.status, 201);
  EXPECT_EQ(committed.body, (Json{{"outcome", "committed"}, {"transaction_id", id.ToHex()}, {"lsn", 7}}));

  const Reply poisoned = reply(txn::CommitOutcome::kUnknown, absl::UnavailableError("sync failed"));
  EXPECT_EQ(poisoned.status, 503);
  EXPECT_EQ(poisoned.body["ask"], "/api/transactions/" + id.ToHex());
  const Reply late = reply(txn::CommitOutcome::kUnknown, absl::DeadlineExceededError("too late"));
  EXPECT_EQ(late.status, 202);
  EXPECT_EQ(late.body["outcome"], "unknown");
  EXPECT_EQ(late.body["error"]["code"], "deadline_exceeded");
  EXPECT_EQ(reply(txn::CommitOutcome::kNotCommitted, absl::DeadlineExceededError("x")).status, 503);
}

TEST(CommitReplyTest, TellsWhomAConflictWasLostAgainst) {
  const TransactionId other = *TransactionId::FromHex(std::string(32, 'b'));
  txn::CommitResult result;
  result.status = locks::ToStatus(locks::ConflictDetail{locks::ConflictRule::kRefWritten,
                                                        "ref x refs/heads/main", wal::Lsn(3),
                                                        wal::Lsn(5), other});
  const Reply reply = ResultReply(result, 200);
  EXPECT_EQ(reply.status, 409);
  EXPECT_EQ(reply.body["error"]["code"], "aborted");
  const Json& detail = reply.body["error"]["detail"];
  EXPECT_EQ(detail["key"], "ref x refs/heads/main");
  EXPECT_EQ(detail["snapshot_lsn"], "3");
  EXPECT_EQ(detail["conflicting_lsn"], "5");
  EXPECT_EQ(detail["conflicting_transaction"], other.ToHex());
  EXPECT_FALSE(detail["rule"].get<std::string>().empty());
}

TEST(JsonFieldsTest, StopsAtTheDepthLimit) {
  // The later fields make the object grow, which copies the first one recursively.
  const auto nested = [](size_t arrays) {
    return "{\"a\":" + std::string(arrays, '[') + std::string(arrays, ']') + ",\"b\":1,\"c\":2}";
  };
  EXPECT_OK(JsonFields::Parse(nested(7)).status());
  for (const size_t arrays : {8u, 200'000u}) {
    EXPECT_EQ(JsonFields::Parse(nested(arrays)).status(),
              absl::InvalidArgumentError("request body, line 1: the JSON is nested too deeply; expected at most 8 levels"));
  }
}

TEST(JsonFieldsTest, ReadsBodiesAsPeopleWriteThem) {
  const std::string value = "\"A\u00a0#\\\"//\"";
  for (const std::string& text :
       {"\ufeff{\r\n\"path\": " + value + ",\r\n\"ok\": true\r\n}\r\n",
        "{\"Path\":" + value + ", // it's \"new\n\"OK\": true /* \" */} // done"}) {
    SCOPED_TRACE(text);
    ASSERT_OK_AND_ASSIGN(JsonFields fields, JsonFields::Parse(text));
    EXPECT_THAT(fields.String("path"), IsOkAndHolds(std::string("A\u00a0#\"//")));
    EXPECT_THAT(fields.Bool("ok"), IsOkAndHolds(true));
    EXPECT_OK(fields.Finish());
  }
  ASSERT_OK_AND_ASSIGN(JsonFields twice, JsonFields::Parse(R"({"Path":"a","path":"b"})"));
  EXPECT_OK(twice.String("path").status());
  EXPECT_EQ(twice.Finish().message(), "duplicate field");
}

TEST(JsonFieldsTest, GivesThePositionAndCauseOfASyntaxError) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"{\"a\":1,\r\n }", "line 2, column 2: invalid JSON: an item is missing, or a comma follows the last one"},
      {"{'a':1}", "line 1, column 2: invalid JSON: unexpected character; expected plain double quotes"},
      {"{\"a\":\"" + std::string(1000, 'x'), "line 1, column 1007: invalid JSON: invalid string: missing closing quote"},
      {std::string("{}\n\0{}", 6), "line 2: the text is not UTF-8"}};
  for (const auto& [text, cause] : cases) {
    EXPECT_THAT(std::string(JsonFields::Parse(text).status().message()), ::testing::StartsWith("request body, " + cause));
  }
}

TEST(JsonFieldsTest, StopsAtTheFieldLimit) {
  std::string text = "{\"0\":0";
  for (int i = 1; i < 256; ++i) text += ",\"" + std::to_string(i) + "\":0";
  EXPECT_OK(JsonFields::Parse(text + "}").status());
  EXPECT_THAT(JsonFields::Parse(text + ",\"more\":0}"), StatusIs(kInvalid));
}

TEST(ErrorReplyTest, OnlyAnOperatorGetsTheTextForTheHost) {
  const Reply reply = ErrorReply(storage::WithHostText(absl::DataLossError("damaged"), ": secret"));
  EXPECT_EQ(reply.body.dump().find("secret"), std::string::npos);
  EXPECT_EQ(ForOperator(reply).body["error"]["message"], "damaged: secret");
}

}  // namespace
}  // namespace repotxn::admin
