import ctypes as c
import sys
Bytes = type("Bytes", (c.Structure,), {"_fields_": [("data", c.c_char_p), ("length", c.c_size_t)]})
Error = type("Error", (c.Structure,), {"_fields_": [("code", c.c_int32), ("message", Bytes)]})
lib, root, store, tx = c.CDLL("librepotxn.so.1"), sys.argv[1].encode(), c.c_void_p(), c.c_void_p()
for name, args in dict(store_open=[Bytes(root, len(root)), (c.c_size_t * 2)(16, True), c.byref(store)],
                       begin=[store, None, c.byref(tx), None], key_put=[tx, None, Bytes(b"k", 1), Bytes(b"hello", 5)],
                       tx_commit=[tx, None], store_close=[store]).items():
    if error := c.CFUNCTYPE(c.POINTER(Error))((f"repotxn_{name}", lib))(*args):
        sys.exit(error.contents.message.data.decode())
