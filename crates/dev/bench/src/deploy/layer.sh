# Fills the directory $LAYER with about $BYTES of real files: a large program, and the many small files of a library.
# The copies have new times, so that each client uploads them again.
rm -rf "$LAYER"
mkdir "$LAYER"
echo "$VERSION" >"$LAYER/version"
while missing=$((BYTES - $(du -sb "$LAYER" | cut -f 1))) && [ "$missing" -gt 1000000 ]; do
    copy=$(mktemp -d "$LAYER/XXXXXX")
    # The last copy is truncated, which both ends of the pipe report.
    tar -c /usr/lib/python3.* "$DROVER" 2>/dev/null | head -c "$missing" | tar -xm -C "$copy" 2>/dev/null || true
    # Fails if nothing was copied.
    test -d "$copy/usr"
done
