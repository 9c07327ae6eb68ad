// The place of this thread's request among those that a server runs at once. Code that is about to
// wait for long can give it to another request.
//
// An object belongs to the thread that created it, which has at most one.
#ifndef REPOTXN_STORAGE_BASE_REQUEST_SLOT_H_
#define REPOTXN_STORAGE_BASE_REQUEST_SLOT_H_

namespace repotxn::storage {

class RequestSlot {
 public:
  RequestSlot() { current_ = this; }
  virtual ~RequestSlot() { current_ = nullptr; }
  RequestSlot(const RequestSlot&) = delete;
  RequestSlot& operator=(const RequestSlot&) = delete;

  // Null if the thread does not serve a request.
  static RequestSlot* OfThisThread() { return current_; }

  // Gives the slot up. Returns false, and keeps it, if too many requests have done so.
  virtual bool Yield() = 0;
  // After Yield(), waits in the server's queue for a slot. The caller must hold no mutex.
  virtual void Regain() = 0;

 private:
  static inline thread_local RequestSlot* current_ = nullptr;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_REQUEST_SLOT_H_
