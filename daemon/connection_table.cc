#include "daemon/connection_table.h"

#include <utility>

#include "storage/check.h"

namespace repotxn::daemon {

bool ConnectionTable::CloseOldestIdle() {
  if (idle_.empty()) return false;
  ++dropped_;
  std::shared_ptr<Entry>(idle_.front())->Close();
  return true;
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
  const Place place = places_.extract(connection).mapped();
  head_bytes_ -= place.head_bytes;
  --size_;
  (place.is_idle ? idle_ : busy_).erase(place.position);
}

void ConnectionTable::SetIdle(Entry* connection, bool is_idle) {
  Place& place = places_.at(connection);
  List& target = is_idle ? idle_ : busy_;
  target.splice(target.end(), place.is_idle ? idle_ : busy_, place.position);
  place.is_idle = is_idle;
  head_bytes_ -= std::exchange(place.head_bytes, 0);
}

void ConnectionTable::SetHeadBytes(Entry* connection, size_t bytes) {
  Place& place = places_.at(connection);
  REPOTXN_DCHECK(place.is_idle);
  head_bytes_ += bytes - std::exchange(place.head_bytes, bytes);
  while (head_bytes_ > head_bytes_max_) CloseOldestIdle();
}

}  // namespace repotxn::daemon
