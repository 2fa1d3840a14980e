-- Runs before each release, while the previous version still serves: statements must be repeatable, and only add.
CREATE TABLE IF NOT EXISTS notes (id serial PRIMARY KEY, text text NOT NULL);
