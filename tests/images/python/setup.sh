#!/bin/sh
# Lets `pip install psycopg2-binary` of the tutorial succeed without a network: Debian's psycopg2 gets that name too.
set -eu

printf '[global]\nno-index = true\ndisable-pip-version-check = true\nbreak-system-packages = true\n' >"$ROOT/etc/pip.conf"
record=$ROOT/usr/lib/python3/dist-packages/psycopg2_binary-2.9.dist-info
mkdir "$record"
printf 'Metadata-Version: 2.1\nName: psycopg2-binary\nVersion: 2.9\n' >"$record/METADATA"
