// Lists, describes and queries the view totals with pgJDBC. libpq's variables name the node.

import module java.sql;

void main() throws SQLException {
    var properties = new Properties();
    for (var name : List.of("user", "password", "sslmode", "sslrootcert")) {
        Optional.ofNullable(System.getenv("PG" + name.toUpperCase())).ifPresent(setting -> properties.put(name, setting));
    }
    var url = "jdbc:postgresql://%s:%s/gregor".formatted(System.getenv("PGHOST"), System.getenv("PGPORT"));
    try (var connection = DriverManager.getConnection(url, properties)) {
        expect(connection.isValid(30) + " " + connection.getSchema() + " " + connection.getCatalog(), "true public gregor");
        browse(connection.getMetaData());
        query(connection);
    }
}

void browse(DatabaseMetaData meta) throws SQLException {
    expect(meta.getDatabaseMajorVersion(), 15);
    expect(rows(meta.getCatalogs(), "TABLE_CAT"), "[gregor]");
    expect(rows(meta.getSchemas(), "TABLE_SCHEM"), "[information_schema, pg_catalog, public]");
    expect(rows(meta.getTables(null, null, "%", new String[] {"TABLE", "VIEW"}), "TABLE_SCHEM", "TABLE_NAME"),
            "[public orders, public totals]");
    expect(rows(meta.getColumns("gregor", "public", "totals", "%"), "ORDINAL_POSITION", "COLUMN_NAME", "TYPE_NAME"),
            "[1 customer text, 2 orders int8, 3 total numeric, 4 latest timestamptz, 5 _timestamp timestamptz]");
    expect(rows(meta.getColumns(null, null, "tot%", "total"), "DATA_TYPE", "IS_NULLABLE"), "[" + Types.NUMERIC + " YES]");
    expect(rows(meta.getTypeInfo(), "TYPE_NAME", "DATA_TYPE").contains("int8 " + Types.BIGINT), true);
    expect(meta.getSQLKeywords().contains("ilike"), true);
    expect(meta.getMaxColumnNameLength(), 63);
    expect(meta.getDefaultTransactionIsolation(), Connection.TRANSACTION_READ_COMMITTED);
    for (var none : List.of(meta.getPrimaryKeys(null, "public", "totals"), meta.getImportedKeys(null, "public", "totals"),
            meta.getExportedKeys(null, "public", "totals"), meta.getIndexInfo(null, "public", "totals", false, true),
            meta.getBestRowIdentifier(null, "public", "totals", 0, true), meta.getFunctions(null, "public", "%"),
            meta.getProcedures(null, "public", "%"), meta.getUDTs(null, "public", "%", null))) {
        expect(none.next(), false);
    }
    expect(meta.getTablePrivileges(null, "public", "totals").next(), true);
}

void query(Connection connection) throws SQLException {
    try (var statement = connection.prepareStatement("SELECT * FROM totals WHERE customer = ? AND total > ? AND latest > ?")) {
        // After five runs the driver prepares the statement by name, and asks for binary values.
        for (int run = 0; run < 7; run++) {
            statement.setString(1, "ann");
            statement.setBigDecimal(2, BigDecimal.TEN);
            statement.setTimestamp(3, java.sql.Timestamp.from(Instant.parse("2026-01-01T00:00:00Z")));
            expect(rows(statement.executeQuery(), "customer", "orders", "total"), "[ann 2 12.50]");
        }
        var meta = statement.getMetaData();
        expect(List.of(meta.getColumnName(3), meta.getColumnTypeName(3), meta.isAutoIncrement(3)), "[total, numeric, false]");
    }
    connection.setAutoCommit(false);
    try (var statement = connection.prepareStatement("SELECT customer FROM totals ORDER BY total DESC LIMIT ?")) {
        statement.setFetchSize(2);
        statement.setInt(1, 10);
        expect(rows(statement.executeQuery(), "customer"), "[cyd, ann, bob]");
    }
    connection.commit();
}

String rows(ResultSet result, String... columns) throws SQLException {
    var rows = new ArrayList<String>();
    while (result.next()) {
        var row = new StringJoiner(" ");
        for (var column : columns) {
            row.add(result.getString(column));
        }
        rows.add(row.toString());
    }
    return rows.toString();
}

void expect(Object got, Object want) {
    if (!got.toString().equals(want.toString())) {
        throw new AssertionError("got " + got + ", want " + want);
    }
}
