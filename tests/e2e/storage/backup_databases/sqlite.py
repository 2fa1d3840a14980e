"""Each transaction adds an amount to two tables. Checkpoints of the write-ahead log are frequent."""

import os
import pathlib
import random
import sqlite3
import time

ACCOUNTS = 100_000
database = sqlite3.connect("/data/bank.db")

if os.environ["MODE"] == "load":
    database.executescript("""
        PRAGMA journal_mode = WAL;
        PRAGMA wal_autocheckpoint = 10;
        CREATE TABLE IF NOT EXISTS accounts (id INTEGER PRIMARY KEY, balance INTEGER);
        CREATE TABLE IF NOT EXISTS history (amount INTEGER);
    """)
    with database:
        database.executemany("INSERT OR IGNORE INTO accounts VALUES (?, 0)", zip(range(ACCOUNTS)))
    pathlib.Path("/data/ready").touch()
    while True:
        amount, account = random.randint(1, 100), random.randrange(ACCOUNTS)
        with database:
            database.execute("UPDATE accounts SET balance = balance + ? WHERE id = ?", (amount, account))
            database.execute("INSERT INTO history VALUES (?)", (amount,))
        time.sleep(0.01)

(integrity,) = database.execute("PRAGMA integrity_check").fetchone()
(balances,) = database.execute("SELECT total(balance) FROM accounts").fetchone()
amounts, count = database.execute("SELECT total(amount), count(*) FROM history").fetchone()
print(count if integrity == "ok" and balances == amounts else (integrity, balances, amounts))
