"""The WSGI applications of `bench spike`: `web` calls `api`, which queries PostgreSQL. `wait` needs neither.

A successful request occupies its worker for REQUEST_SECONDS, by waiting.
"""

import contextlib
import http.client
import os
import sys
import time

import psycopg2

REQUEST_SECONDS = float(os.environ["REQUEST_SECONDS"])
database = None


def respond(start_response, error=None):
    if error:
        print(error, file=sys.stderr)
    start_response("500 Internal Server Error" if error else "200 OK", [("Content-Length", "0")])
    return []


def web(environ, start_response):
    if environ["PATH_INFO"] == "/health":
        return respond(start_response)
    end = time.monotonic() + REQUEST_SECONDS
    try:
        with contextlib.closing(http.client.HTTPConnection("api", 8000, timeout=10)) as connection:
            connection.request("GET", "/")
            status = connection.getresponse().status
    except (OSError, http.client.HTTPException) as error:
        return respond(start_response, error)
    if status != 200:
        return respond(start_response, f"api: status {status}")
    time.sleep(max(0, end - time.monotonic()))
    return respond(start_response)


def wait(environ, start_response):
    time.sleep(REQUEST_SECONDS)
    return respond(start_response)


def query():
    global database
    if database is None or database.closed:
        database = psycopg2.connect(host="db", user="postgres", connect_timeout=2)
        database.autocommit = True
    with database.cursor() as cursor:
        cursor.execute("SELECT pg_sleep(%s)", [REQUEST_SECONDS])


def api(environ, start_response):
    # Like a connection pool, it replaces a connection that the server has closed meanwhile.
    if database is not None and not database.closed:
        with contextlib.suppress(psycopg2.Error):
            query()
            return respond(start_response)
    try:
        query()
    except psycopg2.Error as error:
        return respond(start_response, error)
    return respond(start_response)
