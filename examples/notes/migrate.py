"""Applies `schema.sql` in one transaction, so that a failure changes nothing."""

import sys
from pathlib import Path

import psycopg2

PASSWORD = Path("/run/secrets/db-password").read_text().strip()

try:
    connection = psycopg2.connect(host="db", user="postgres", password=PASSWORD, connect_timeout=10)
    with connection, connection.cursor() as cursor:
        cursor.execute(Path("/schema.sql").read_text())
except psycopg2.Error as error:
    sys.exit(f"Migration failed: {error}".strip())
print("The schema is up to date")
