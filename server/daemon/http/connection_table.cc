#include "server/daemon/http/connection_table.h"

#include <utility>

#include "storage/base/check.h"

namespace repotxn::daemon {

bool ConnectionTable::CloseOldestIdle() {
  if (idle_.empty()) return false;
  Drop(idle_.front().get());
  return true;
}

void ConnectionTable::Drop(Entry* connection) {
  ++dropped_;
  std::shared_ptr<Entry>(*places_.at(connection).position)->Close();
}

void ConnectionTable::CloseAll() {
  for (List* list : {&idle_, &busy_}) {
    while (!list->empty()) std::shared_ptr<Entry>(list->front())->Close();
  }
  REPOTXN_DCHECK(places_.empty() && head_bytes_ == 0);
}

void ConnectionTable::Add(std::shared_ptr<Entry> connection) {
  Entry* const key = connection.get();
  places_[key].position = idle_.insert(idle_.end(), std::move(connection));
  ++size_;
}

void ConnectionTable::Remove(Entry* connection) {
  Charge(connection, 0);
  const Place place = places_.extract(connection).mapped();
  --size_;
  (place.is_idle ? idle_ : busy_).erase(place.position);
}

void ConnectionTable::SetIdle(Entry* connection, bool is_idle) {
  Place& place = places_.at(connection);
  List& target = is_idle ? idle_ : busy_;
  target.splice(target.end(), place.is_idle ? idle_ : busy_, place.position);
  place.is_idle = is_idle;
  Charge(connection, 0);
}

void ConnectionTable::SetHeadBytes(Entry* connection, size_t bytes) {
  REPOTXN_DCHECK(places_.at(connection).is_idle);
  Charge(connection, bytes);
  while (head_bytes_ > head_bytes_max_) Drop(with_head_.front());
}

void ConnectionTable::Charge(Entry* connection, size_t head_bytes) {
  Place& place = places_.at(connection);
  if (place.head_bytes == 0 && head_bytes > 0) {
    place.head_position = with_head_.insert(with_head_.end(), connection);
  } else if (place.head_bytes > 0 && head_bytes == 0) {
    with_head_.erase(place.head_position);
  }
  head_bytes_ += head_bytes - std::exchange(place.head_bytes, head_bytes);
}

}  // namespace repotxn::daemon
