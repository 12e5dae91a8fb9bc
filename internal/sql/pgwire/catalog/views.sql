-- The views that have rows. Each statement starts with a name from tables.txt, which gives the order and the types of the columns.
-- A column that is missing here is NULL.

pg_catalog.pg_tables AS
SELECT nspname AS schemaname, relname AS tablename, pg_get_userbyid(relowner) AS tableowner, false AS hasindexes, false AS hasrules,
	false AS hastriggers, false AS rowsecurity
FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind = 'r';

pg_catalog.pg_views AS
SELECT nspname AS schemaname, relname AS viewname, pg_get_userbyid(relowner) AS viewowner
FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind = 'v';

pg_catalog.pg_stat_user_tables AS
SELECT c.oid AS relid, nspname AS schemaname, relname
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE nspname = 'public';

pg_catalog.pg_user AS
SELECT rolname AS usename, oid AS usesysid, false AS usecreatedb, false AS usesuper, false AS userepl, false AS usebypassrls,
	rolpassword AS passwd
FROM pg_roles;

information_schema.schemata AS
SELECT current_database() AS catalog_name, nspname AS schema_name, pg_get_userbyid(nspowner) AS schema_owner
FROM pg_namespace;

information_schema.tables AS
SELECT current_database() AS table_catalog, nspname AS table_schema, relname AS table_name,
	CASE relkind WHEN 'r' THEN 'BASE TABLE' ELSE 'VIEW' END AS table_type, 'NO' AS is_insertable_into, 'NO' AS is_typed
FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace;

information_schema.views AS
SELECT current_database() AS table_catalog, schemaname AS table_schema, viewname AS table_name, 'NONE' AS check_option,
	'NO' AS is_updatable, 'NO' AS is_insertable_into
FROM pg_views;

information_schema.columns AS
SELECT current_database() AS table_catalog, nspname AS table_schema, relname AS table_name, attname AS column_name,
	attnum AS ordinal_position, 'YES' AS is_nullable,
	CASE typcategory WHEN 'A' THEN 'ARRAY' ELSE format_type(atttypid, NULL) END AS data_type,
	CASE typname WHEN 'text' THEN 1073741824 END AS character_octet_length,
	CASE typname WHEN 'int2' THEN 16 WHEN 'int4' THEN 32 WHEN 'int8' THEN 64 WHEN 'float4' THEN 24 WHEN 'float8' THEN 53
		WHEN 'numeric' THEN (nullif(atttypmod, -1) - 4) / 65536 END AS numeric_precision,
	CASE WHEN typname IN ('int2', 'int4', 'int8', 'float4', 'float8') THEN 2 WHEN typname = 'numeric' THEN 10 END
		AS numeric_precision_radix,
	CASE WHEN typname IN ('int2', 'int4', 'int8') THEN 0 WHEN typname = 'numeric' THEN (nullif(atttypmod, -1) - 4) % 65536 END
		AS numeric_scale,
	CASE WHEN typname = 'date' THEN 0 WHEN typcategory = 'D' THEN coalesce(nullif(atttypmod, -1), 6) END AS datetime_precision,
	current_database() AS udt_catalog, 'pg_catalog' AS udt_schema, typname AS udt_name, attnum::text AS dtd_identifier,
	'NO' AS is_self_referencing, 'NO' AS is_identity, 'NO' AS identity_cycle, 'NEVER' AS is_generated, 'NO' AS is_updatable
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid JOIN pg_type t ON t.oid = atttypid;
