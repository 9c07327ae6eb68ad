// Aliases for protocol/pkt_line.h.
#ifndef REPOTXN_DAEMON_PKT_LINE_H_
#define REPOTXN_DAEMON_PKT_LINE_H_

#include "protocol/pkt_line.h"

namespace repotxn::daemon {

using protocol::AppendBand;
using protocol::AppendDelimiter;
using protocol::AppendFlush;
using protocol::AppendKeepAlive;
using protocol::AppendPkt;
using protocol::AppendResponseEnd;
using protocol::Band;
using protocol::kBandPayloadBytesMax;
using protocol::kPktHeaderBytes;
using protocol::kPktPayloadBytesMax;
using protocol::Pkt;
using protocol::PktDecoder;
using protocol::PktKind;

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_PKT_LINE_H_
