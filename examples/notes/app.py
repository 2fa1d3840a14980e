"""A list of notes in PostgreSQL. `GET /` returns the notes, and `POST /` adds one."""

import os
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psycopg2

TITLE = "Notes"
NOTE_BYTES_MAX = 1000
PASSWORD = Path("/run/secrets/db-password").read_text().strip()
REPLICA = f"replica {os.environ['DROVER_TASK_SLOT']} on {os.environ['DROVER_NODE_HOSTNAME']}"


def query(statement, *values):
    """Runs a statement in a transaction, and returns its rows."""
    connection = psycopg2.connect(host="db", user="postgres", password=PASSWORD, connect_timeout=10)
    with closing(connection), connection, connection.cursor() as cursor:
        cursor.execute(statement, values)
        return cursor.fetchall() if cursor.description else []


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            notes = [f"{number}. {text}" for number, text in query("SELECT id, text FROM notes ORDER BY id")]
            self.respond(200, f"{TITLE} ({REPLICA})", *notes)
        except psycopg2.OperationalError:
            self.respond(503, "The database is unavailable")

    def do_POST(self):
        try:
            length = int(self.headers.get("Content-Length", 0))
            if not 0 < length <= NOTE_BYTES_MAX:
                raise ValueError(length)
            text = self.rfile.read(length).decode()
            [(number,)] = query("INSERT INTO notes (text) VALUES (%s) RETURNING id", text)
            self.respond(201, f"Saved note {number}")
        except ValueError:
            self.respond(400, f"A note is a text of 1 to {NOTE_BYTES_MAX} bytes")
        except psycopg2.OperationalError:
            self.respond(503, "The database is unavailable")

    def respond(self, status, *lines):
        body = "".join(f"{line}\n" for line in lines).encode()
        self.send_response(status)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
