FROM python:3.13-slim
RUN pip install --no-cache-dir psycopg2-binary
COPY --chmod=644 app.py migrate.py schema.sql /
USER nobody
CMD ["python3", "/app.py"]
