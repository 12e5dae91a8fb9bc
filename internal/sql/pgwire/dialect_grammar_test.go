//go:build integration

package pgwire

import (
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// In the forms below, «name» stands for a form of that name, «?type» for a quoted literal or a parameter without a type, and «$type» for
// a constant or a parameter with that type. A semicolon or a new line separates the forms.

// samples has values in PostgreSQL's text format.
var samples = map[string]string{
	"int2": "0; 2; -3", "int4": "0; 1; 2; 3; 7; -1; -4; 12", "int8": "0; 7; -3; 5; 1200", "bool": "t; false; YES; 0",
	"numeric": "0; 2.5; -0.5; 9.50; 1e2; 0.0004; 12345.678; 3", "float8": "0; 2.5; -1.5; 0.1; 1e3; 3.5", "float4": "0.1; 2.5; -7",
	"text": "a; Ann; b c; 10; É; n; o'N; %", "varchar": "a; Ann; 9",
	"text[]": `{a,b}; {}; {"b c",NULL}; {Ann,10}`, "int8[]": "{1,2}; {7,NULL}; {}",
	"date": "2027-01-31; 2027-3-28; 2000-02-29; 2027-01-03 +02", "time": "10:00; 23:59:59.5",
	"timestamp": "2027-03-28 02:30; 2027-10-31T02:30:00; 2027-01-01T00:00:00Z; 1999-12-31 23:59:59.9999995",
	"timestamptz": "2027-01-01 10:00:00+02; 2027-03-14 02:30; 2027-11-07 01:30:00; 2027-10-31T00:30:00.25Z; " +
		"2027-03-28; 2027-04-04 01:45-0330",
	"interval": "1 day; 24 hours; 1 mon; -90 min; 1 year 2 mons -3 days 04:05:06.7; 5m; 1.5 days; 2 weeks; 1 day 2:00:00; 100ms",
	"jsonb":    `{"a": "x"}; [1]; {"city":"Oslo"}; 1.50; {"b":1,"a":[2e1],"b":null}`,
}

// leaves end the recursion of grammar.
var leaves = map[string]string{
	"int":      "id; n; length(name); 2; 7; -3; «$int4»; «$int2»; «$int8»; n; id",
	"small":    "0; 1; 2; 3; -1; -2; 5; «$int4»; «$int2»; id::int",
	"numeric":  "price; amount; price; 2.5; 0.10; «$numeric»",
	"float":    "ratio; ratio; «$float8»; «$float4»; ratio::real",
	"text":     "name; code; kind; name; «$text»; «$varchar»",
	"bool":     "ok; true; «$bool»; n > 2",
	"date":     "day; day; «$date»",
	"wall":     "wall; wall; «$timestamp»",
	"at":       "at; at; «$timestamptz»",
	"interval": "«$interval»; INTERVAL '1' DAY; INTERVAL '36 hours'; INTERVAL '2' MONTH",
	"array":    "tags; tags; «$text[]»",
	"json":     "info; doc; «$jsonb»",
}

var grammar = map[string]string{
	"int": `(«int» + «int»); («int» - «?int4»); («int» * «small»); («int» / nullif(«int», 0))
		(«int» % 5); (- «int»); abs(«int»); mod(«int», 3)
		CAST(«numeric» AS bigint); («float»)::int8; length(«text»); position(«text» IN «text»); strpos(«text», «?text»); ascii(«text»)
		(«date» - «date»); cardinality(«array»); array_length(«array», 1); array_position(«array», «?text»); code::int; («bool»)::int
		coalesce(«int», «int»); greatest(«int», «int», NULL); least(«int», «?int4»); nullif(«int», «int»); octet_length(«text»)
		CASE WHEN «bool» THEN «int» ELSE «int» END; CASE kind WHEN «?text» THEN «int» END; (info->>'zip')::int; (info->'zip')::int8
		width_bucket(«numeric», 0, 100, 7); (SELECT count(*) FROM kinds k WHERE k.kind = things.kind)`,
	"numeric": `(«numeric» + «int»); («numeric» - «numeric»); («numeric» * «numeric»); («numeric» / nullif(«numeric», 0)); («int» / 7.0)
		(«numeric» / 3); («numeric» % 2.5); («numeric» * «?numeric»); round(«numeric»); round(«numeric», «small»); trunc(«numeric», «small»)
		floor(«numeric»); ceil(«numeric»); abs(«numeric»); sign(«numeric»); (- «numeric»); sqrt(abs(«numeric»)); power(«numeric», 2)
		(«float»)::numeric; CAST(«numeric» AS numeric(30, 3)); coalesce(«numeric», «int»); greatest(«numeric», «int»)
		extract(«part» FROM «at»); extract(«part» FROM «wall»); extract(«daypart» FROM «date»); extract(«spanpart» FROM «interval»)
		(floor(extract(epoch FROM «at»)/60)*60); round(ln(abs(«float»::float8) + 1)::numeric, 6); round(log(abs(«int») + 1)::numeric, 6)
		round(sin(«int»)::numeric, 6); round(exp(«small»)::numeric, 4); (SELECT max(weight) FROM kinds)`,
	"float": `(«float» + «float»); («float» * «int»); («float» - «numeric»); («float» / nullif(«float», 0)); («float» + «?float8»)
		round(«float»); floor(«float»); ceil(«int»); trunc(«float»); abs(«float»); (- «float»); sqrt(abs(«float»)); («small» ^ 2)
		(«numeric»)::float8; («numeric»)::real; date_part('«part»', «at»); date_part('«part»', «date»)
		coalesce(«float», «numeric»); sign(«int»)`,
	"text": `(«text» || «text»); («text» || «scalar»); («?text» || «int»)
		concat(«text», NULL, «scalar»); concat_ws('-', «scalar», «scalar»)
		upper(«text»); lower(«text»); initcap(«text»); left(«text», «small»); right(«text», «small»); substr(«text», «small»)
		substring(«text» FROM «small» FOR 3); lpad(«text», «small»); rpad(«text», «small», «text»); trim(«text»); btrim(«text», «?text»)
		trim(LEADING 'A' FROM «text»); replace(«text», «text», «?text»); reverse(«text»); repeat(«text», «small»); md5(«text»)
		overlay(«text» PLACING «text» FROM 2 FOR «small»); split_part(«text», ' ', 2); translate(«text», 'An', 'x'); («scalar»)::text
		CAST(«scalar» AS varchar(4)); regexp_replace(«text», '[a-z]', '<\&>'); regexp_replace(«text», '(n+)', '\1\1', 'gi')
		substring(«text» FROM '[A-Z]\w*'); («json» ->> «key»); («json» #>> '{bb,1}')
		jsonb_typeof(«json»); («json»)::text; («array»)[«small»]
		array_to_string(«array», ','); («array»)::text; to_char(«at», 'YYYY-MM-DD HH24:MI:SS.MS'); to_char(«wall», 'Dy Mon DD HH12 AM IW')
		coalesce(«text», «?text»); nullif(«text», «?text»); greatest(«text», «text»); CASE WHEN «bool» THEN «text» ELSE «?text» END`,
	"bool": `(«number» «compare» «number»); («int» «compare» «?int4»); («numeric» «compare» «?numeric»); («text» «compare» «text»)
		(«text» «compare» «?text»); («time» «compare» «time»); («at» «compare» «?timestamptz»); («wall» «compare» «?timestamp»)
		(«date» «compare» «?date»); («interval» «compare» «interval»); («at» BETWEEN «?timestamptz» AND «?timestamptz»)
		(«bool» AND «bool»); («bool» OR «?bool»); (NOT «bool»); («any» IS NULL); («bool» IS NOT TRUE); («int» IS DISTINCT FROM «number»)
		(«int» IN (1, «int», NULL)); («text» NOT IN («?text», «?text»)); (n = ANY(«?int8[]»))
		(«text» = ANY(«array»)); (id <> ALL(«$int8[]»))
		(«text» LIKE «pattern»); («text» NOT ILIKE «pattern»); («text» ~~ («text» || '_%')); («text» ~ '^[A-Z]\w+'); («text» !~* 'ann|10')
		(«json» ? «?text»); («json» @> «?jsonb»); («array» @> «array»); («array» && «?text[]»); starts_with(«text», «?text»)
		(kind IN (SELECT kind FROM kinds)); EXISTS (SELECT 1 FROM kinds k WHERE k.kind = things.kind AND weight > «?numeric»)`,
	"date": `(«date» + «small»); («date» - «small»); («at»)::date; date(«wall»); coalesce(«date», «?date»); make_date(2027, 2, id::int)`,
	"wall": `(«wall» + «interval»); («date» - «interval»); («at»)::timestamp; («at» AT TIME ZONE «zone»); date_trunc(«unit», «wall»)
		(«wall»)::timestamp(0); date_bin('15 min', «wall», TIMESTAMP '2027-01-01'); least(«wall», «date»)`,
	"at": `(«at» + «interval»); («at» - «interval»); («at» + «?interval»); («wall»)::timestamptz; («wall» AT TIME ZONE «zone»)
		date_trunc(«unit», «at»); date_trunc(«unit», «date»); to_timestamp(1800000000 + «small» * 0.25); coalesce(«at», «wall»)
		((«at»)::text)::timestamptz; timezone(«zone», «wall»)`,
	"interval": `(«at» - «at»); («wall» - «date»); («interval» + «interval»); (- «interval»); («small» * «interval»); («interval» * 0.3)
		(«interval» / 7); ((«small» || ' days')::interval); («at» - «?timestamptz»)`,
	"array": `ARRAY[«text», NULL]::text[]; array_append(«array», «?text»); array_prepend(name, «array»); («array» || «array»)
		string_to_array(«text», ' '); («array» || kind)`,
	"json": `(«json» -> «key»); («json» #> '{c}'); to_jsonb(«any»); jsonb_build_object('k', «any», 'aa', «int»); coalesce(«json», «json»)`,

	"number":   "«int»; «numeric»; «float»",
	"time":     "«date»; «wall»; «at»",
	"scalar":   "«int»; «numeric»; «float»; «text»; «bool»; «date»; «wall»; «at»; «interval»; («at»)::time",
	"any":      "«scalar»; «scalar»; «scalar»; «scalar»; «array»; «json»; ARRAY[«number», 1]; ARRAY[«time»]",
	"compare":  "=; <>; <; <=; >; >=; !=",
	"key":      "'a'; 'bb'; 'city'; 'note'; 'c'; 0; -1; 2; «?text»",
	"pattern":  `'A%'; '%n'; '_0'; '%\%%'; '%\_o%'; 'é%'; 'É%'; «?text»`,
	"zone":     "'UTC'; 'Europe/Berlin'; 'America/New_York'",
	"unit":     "'second'; 'minute'; 'hour'; 'day'; 'week'; 'month'; 'quarter'; 'year'",
	"daypart":  "year; quarter; month; week; day; dow; isodow; doy; epoch; isoyear; decade; century",
	"part":     "«daypart»; «daypart»; hour; minute; second; milliseconds; microseconds",
	"spanpart": "epoch; year; month; day; hour; minute; second",
	"order":    "ASC; DESC; ASC NULLS FIRST; DESC NULLS LAST",
	"exact":    "«int»; «numeric»",
	"sortable": "«int»; «text»; «bool»; «time»; price; amount; ratio",

	// The order of a sum of floats and the choice among equal values are open, so the inputs leave no room for them.
	"aggregate": `count(*); count(«any»); count(DISTINCT «sortable»); sum(«exact»); avg(«exact»)
		sum(ratio); avg(ratio); min(«int»); max(price)
		min(«text»); max(«time»); bool_and(«bool»); bool_or(«bool»); sum(«int») FILTER (WHERE «bool»); stddev(«exact»); var_pop(«exact»)
		string_agg(«text», «?text» ORDER BY n «order», id); array_agg(«scalar» ORDER BY id DESC); jsonb_agg(«any» ORDER BY id)
		percentile_cont(0.5) WITHIN GROUP (ORDER BY n)
		percentile_disc(0.25) WITHIN GROUP (ORDER BY «int»); mode() WITHIN GROUP (ORDER BY «text»)
		round(stddev(ratio)::numeric, 6); round(corr(n, id)::numeric, 6); avg(at - wall); round(100.0 * count(n) / nullif(count(*), 0), 1)`,
	"window": `row_number(); rank(); lag(«scalar»); lead(«int», 2, 0); first_value(«scalar»); last_value(«text»); sum(«exact»); avg(«exact»)
		count(«any»); min(price); max(«text»); ntile(4); cume_dist()`,
	"frame": "ROWS 1 PRECEDING; ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING; ROWS UNBOUNDED PRECEDING; RANGE UNBOUNDED PRECEDING",
	"limit": "LIMIT ALL; LIMIT 4; LIMIT «?count»; LIMIT «?count» OFFSET «?count»; OFFSET 1 FETCH FIRST 3 ROWS ONLY; OFFSET 0",
	"query": `SELECT «any», «any» FROM things ORDER BY id; SELECT «any», «any» AS "X", «any» AS Y FROM public.things ORDER BY id «limit»
		SELECT «any» FROM things ORDER BY id; SELECT id, «any» FROM things WHERE «bool» ORDER BY id
		SELECT id, «sortable» FROM things ORDER BY 2 «order», 1 «limit»; SELECT «aggregate», «aggregate» FROM things WHERE «bool»
		SELECT «sortable», «aggregate» FROM things GROUP BY 1 ORDER BY 1 «order»; SELECT DISTINCT «sortable» FROM things ORDER BY 1 «order»
		SELECT ok, «aggregate» FROM things GROUP BY ok HAVING count(*) > «?int8» ORDER BY ok
		SELECT «window» OVER (ORDER BY n «order», id «frame»), «window» OVER (PARTITION BY ok ORDER BY id) FROM things ORDER BY id
		SELECT t.*, k.label FROM (SELECT id, kind, «any» AS v FROM things) t LEFT JOIN kinds k ON k.kind = t.kind ORDER BY id
		SELECT id, «number» FROM things UNION ALL SELECT -id, «number» FROM things ORDER BY 1 «limit»
		WITH t AS (SELECT «text» AS v FROM things) SELECT v FROM t EXCEPT SELECT kind FROM kinds ORDER BY 1
		SELECT DISTINCT ON (kind) kind, «any» FROM things ORDER BY kind «order», n «order», id`,
}

// generatedQuery has the type 0 for a parameter whose type the server chooses.
type generatedQuery struct {
	text   string
	types  []uint32
	values [][]byte

	random *rand.Rand
}

var (
	hole      = regexp.MustCompile(`«[^»]+»`)
	separator = regexp.MustCompile(`; |\n\s*`)
)

func generateQuery(random *rand.Rand) *generatedQuery {
	const depth = 3
	q := &generatedQuery{random: random}
	q.text = q.expand("query", depth)
	return q
}

func (q *generatedQuery) pick(forms string) string {
	all := separator.Split(forms, -1)
	return all[q.random.IntN(len(all))]
}

func (q *generatedQuery) expand(name string, depth int) string {
	if name[0] == '?' || name[0] == '$' {
		return q.constant(name[1:], name[0] == '$')
	}
	forms := grammar[name]
	if leaves[name] != "" {
		if depth--; forms == "" || q.random.IntN(4) > depth {
			forms = leaves[name]
		}
	}
	return hole.ReplaceAllStringFunc(q.pick(forms), func(inner string) string { return q.expand(strings.Trim(inner, "«»"), depth) })
}

func (q *generatedQuery) constant(typeName string, hasType bool) string {
	text, cast := "", ""
	if typeName == "count" {
		text = q.pick("0; 1; 3; 10")
	} else {
		text = q.pick(samples[typeName])
	}
	if hasType {
		cast = "::" + typeName
	}
	if q.random.IntN(3) == 0 {
		return value.QuoteText(text) + cast
	}
	q.types, q.values = append(q.types, 0), append(q.values, []byte(text))
	last := len(q.types) - 1
	if q.random.IntN(12) == 0 {
		q.values[last] = nil
	}
	if t, isScalar := value.PostgresTypes[typeName]; isScalar && hasType && q.random.IntN(2) == 0 {
		q.types[last], cast = pgvalue.OIDOf(t), ""
	}
	return "$" + strconv.Itoa(last+1) + cast
}
