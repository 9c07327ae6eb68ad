"""Creates a store and commits a key. usage: first_steps.py ABSOLUTE-DIRECTORY"""
import ctypes
import sys


class Bytes(ctypes.Structure):
    _fields_ = [("data", ctypes.c_char_p), ("length", ctypes.c_size_t)]


class Error(ctypes.Structure):
    """The first fields of repotxn_error."""
    _fields_ = [("code", ctypes.c_int32), ("message", Bytes)]


class StoreOptions(ctypes.Structure):
    """The first fields of repotxn_store_options. Those beyond `size` get their defaults."""
    _fields_ = [("size", ctypes.c_size_t), ("create_if_missing", ctypes.c_bool)]


library = ctypes.CDLL("librepotxn.so.1")


def text(value: str) -> Bytes:
    encoded = value.encode()
    return Bytes(encoded, len(encoded))


def call(name: str, *arguments: object) -> None:
    """Calls a function of the library, and exits with its message if it fails."""
    function = library[name]
    function.restype = ctypes.POINTER(Error)
    error = function(*arguments)
    if error:
        sys.exit(error.contents.message.data.decode())


options = StoreOptions(size=ctypes.sizeof(StoreOptions), create_if_missing=True)
store = ctypes.c_void_p()
call("repotxn_store_open", text(sys.argv[1]), ctypes.byref(options), ctypes.byref(store))

transaction = ctypes.c_void_p()
call("repotxn_begin", store, None, ctypes.byref(transaction), None)
call("repotxn_key_put", transaction, None, text("k"), text("hello"))
call("repotxn_tx_commit", transaction, None)
library.repotxn_tx_free(transaction)

call("repotxn_store_close", store)
library.repotxn_store_free(store)
