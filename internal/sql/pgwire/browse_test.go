package pgwire

import "testing"

func TestCatalogDescribesTopics(t *testing.T) {
	n := start(t)
	n.topic("a.b-c", compacted, `a => {"id": 1, "tags": ["x"], "more": {"n": 1}}`)
	n.topic("empty", "")
	n.topic("pg_class", "", `{"_timestamp": true}`)
	const columnsOf = "SELECT attname, atttypid::regtype FROM pg_attribute WHERE attrelid::regclass = "
	n.converse(n.connect(),
		"SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1", "[a.b-c] [empty] [pg_class] SELECT 3",
		columnsOf+`'"a.b-c"'::regclass`, "[id numeric] [tags text[]] [more jsonb] [_timestamp timestamp with time zone] SELECT 4",
		columnsOf+`'empty'::regclass`, "[_value text] [_timestamp timestamp with time zone] SELECT 2",
		columnsOf+`'public.pg_class'::regclass`, "[_timestamp boolean] SELECT 1",
		"SELECT * FROM public.pg_class", "[t] SELECT 1",
		"SELECT 1 FROM pg_class, empty", "0A000",
		"SELECT set_config('TimeZone', 'europe/berlin', false); SHOW TimeZone", "[Europe/Berlin] SELECT 1 [Europe/Berlin] SHOW",
		"SELECT pg_backend_pid(), current_user", "[7 ann] SELECT 1")
}
