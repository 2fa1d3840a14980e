# Each transaction adds an amount to two tables. InnoDB writes its pages continuously, with direct I/O.
set -eu
export MARIADB_ROOT_PASSWORD=test MARIADB_DATABASE=bank
sql() { mariadb --user=root --password=test --batch --skip-column-names bank "$@"; }

/docker-entrypoint.sh mariadbd --innodb-log-file-size=8M --innodb-flush-method=O_DIRECT \
    --innodb-max-dirty-pages-pct=0 --skip-name-resolve >&2 &
until sql --execute 'DO 1' 2>/dev/null; do
    kill -0 $!
    sleep 0.2
done

if [ "$MODE" = load ]; then
    [ -e /var/lib/mysql/ready ] || sql --execute '
        CREATE OR REPLACE TABLE accounts (id INT PRIMARY KEY, balance INT) SELECT seq id, 0 balance FROM seq_0_to_19999;
        CREATE OR REPLACE TABLE history (amount INT) SELECT 0 amount'
    touch /var/lib/mysql/ready
    yes 'SET @id = FLOOR(RAND() * 20000), @amount = CEIL(RAND() * 100);
        BEGIN; UPDATE accounts SET balance = balance + @amount WHERE id = @id; DO SLEEP(0.05);
        INSERT INTO history VALUES (@amount); COMMIT;' | sql
fi

sql --execute "
    SELECT IF(a = h, n, CONCAT_WS(' ', 'sums:', a, h))
    FROM (SELECT SUM(balance) a FROM accounts) balances, (SELECT SUM(amount) h, COUNT(*) n FROM history) amounts"
