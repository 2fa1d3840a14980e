"""Each transaction adds an amount to two tables, through a writable memory map."""

import os
import pathlib
import random
import time

import lmdb

ACCOUNTS = 100_000
# Without `sync`, pages stay dirty, and further writes to them leave the ctime unchanged.
database = lmdb.open("/data", map_size=64 << 20, max_dbs=2, writemap=True, sync=False)
accounts, history = database.open_db(b"accounts"), database.open_db(b"history")

if os.environ["MODE"] == "load":
    pathlib.Path("/data/ready").touch()
    while True:
        amount, account = random.randint(1, 100), b"%d" % random.randrange(ACCOUNTS)
        with database.begin(write=True) as transaction:
            balance = int(transaction.get(account, b"0", db=accounts))
            transaction.put(account, b"%d" % (balance + amount), db=accounts)
            transaction.put(b"%010d" % transaction.id(), b"%d" % amount, db=history)
        time.sleep(0.01)

with database.begin() as transaction:
    balances = sum(int(value) for _, value in transaction.cursor(accounts))
    amounts = [int(value) for _, value in transaction.cursor(history)]
print(len(amounts) if balances == sum(amounts) else (balances, sum(amounts)))
