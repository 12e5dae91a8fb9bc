package suggest

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

type shop struct{}

func (shop) Topics() []string { return []string{"order", "orders", "shop.public.order-lines"} }

func (shop) Columns(topic syntax.Name) []value.Field {
	customer := value.Type{Kind: value.Row, Fields: []value.Field{{Name: "name"}, {Name: "home town"}}}
	return map[string][]value.Field{
		"orders":                  {{Name: "zone"}, {Name: "customer", Type: customer}, {Name: "my note"}},
		"shop.public.order-lines": {{Name: "zip"}, {Name: "end"}},
	}[topic.Text]
}

func TestSuggestionsFitThePlaceOfTheCursor(t *testing.T) {
	for text, want := range map[string]string{
		"sele|":                                      "sele: SELECT",
		"SELECT * FROM |":                            `: "order",orders,shop.public.order-lines`,
		"SELECT * FROM shop.public.order-|":          "shop.public.order-: shop.public.order-lines",
		"SELECT * FROM tumb|":                        "tumb: TUMBLE",
		`\d ORDERS|`:                                 "ORDERS: orders",
		"SELECT z| FROM orders":                      "z: zone",
		"SELECT | FROM orders":                       `: "my note",customer,zone`,
		`SELECT "my n| FROM orders`:                  `"my n: "my note"`,
		"SELECT customer.| FROM orders":              `: "home town",name`,
		"SELECT o.Customer.h| FROM orders AS o":      `h: "home town"`,
		"SELECT nothing.| FROM orders":               ": ",
		"SELECT EXTRACT(DAY FROM z|) FROM orders":    "z: zone",
		"SELECT z| FROM TUMBLE(TABLE orders, ":       "z: zone",
		"SELECT z| -- FROM orders":                   "z: ",
		"SELECT 1 FROM orders; SELECT z|":            "z: ",
		"SELECT 1 FROM orders WHERE zone = 'z|":      ": ",
		"SELECT 1 FROM orders /* z|":                 ": ",
		"SELECT 'é' FROM orders\nWHERE é = 1 AND z|": "z: zone",

		"SELECT l.| FROM orders o JOIN shop.public.order-lines l ON": `: "end",zip`,
		"SELECT z| FROM orders o JOIN shop.public.order-lines zl ON": "z: zip,zl,zone",
	} {
		before, after, _ := strings.Cut(text, "|")
		typed, words := At(before, after, shop{})
		words = slices.DeleteFunc(words, func(word string) bool { return slices.Contains(expr.FunctionNames(), word) })
		if got := typed + ": " + strings.Join(words, ","); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestEveryFunctionIsSuggested(t *testing.T) {
	for _, name := range expr.FunctionNames() {
		if _, words := At("SELECT "+strings.ToLower(name), "", shop{}); !slices.Contains(words, name) {
			t.Errorf("%s is not among %q", name, words)
		}
	}
}

func FuzzTypedTextEndsAtTheCursor(f *testing.F) {
	f.Add(`SELECT a."b""`, " FROM `t")
	f.Add("\xff\f(FROM ) \\", "';")
	f.Add(`FROM "a"`, `.`)
	f.Add(`a"b`, "")
	f.Fuzz(func(t *testing.T, before, after string) {
		if typed, _ := At(before, after, shop{}); !strings.HasSuffix(before, typed) {
			t.Errorf("%q does not end with %q", before, typed)
		}
	})
}

func TestSuggestionsFollowTheGrammar(t *testing.T) {
	for text, want := range map[string]string{
		"SELECT * FROM orders whe":                             "WHERE",
		"SELECT * FROM orders GROUP b":                         "BY",
		"SELECT fro":                                           "FROM,FROM_BASE64,FROM_UNIXTIME",
		"SELECT FROM orders ORDER b":                           "BY",
		"SELEC 1; SELECT * FROM orders WHERE zone b":           "BETWEEN",
		"SELECT * FROM orders WHERE zone = 1 a":                "AND",
		"SELECT * FROM orders z":                               "",
		"SELECT * FROM orders p":                               "",
		"SELECT * FROM orders LEFT j":                          "JOIN",
		"SELECT CAST(zone AS b":                                "BIGINT,BOOLEAN,BYTES",
		"SELECT NOW() - INTERVAL '1' m":                        "MINUTE,MONTH",
		"SELECT SUM(zone) OVER (p":                             "PARTITION",
		"SELECT 1; cr":                                         "CREATE",
		"CREATE m":                                             "MATERIALIZED",
		"EXECUTE STATEMENT SET b":                              "BEGIN",
		"BEGIN STATEMENT SET; INSERT INTO t SELECT 1 AS n; en": "END",
		"SELECT ) ) whe":                                       "WHEN,WHERE",
	} {
		if _, words := At(text, "", shop{}); strings.Join(words, ",") != want {
			t.Errorf("%s: got %q, want %s", text, words, want)
		}
	}
}

// The parser notes only the words that it asks for in certain ways.
func TestEachKeywordOfAStatementIsSuggested(t *testing.T) {
	const script = `SET 'a' = 'b'; SHOW TABLES; SHOW QUERIES; DESCRIBE QUERY q; PAUSE QUERY q; RESUME QUERY q; RESET QUERY q; DROP QUERY q;
		CANCEL REBUILD q; EXPLAIN SELECT DISTINCT * EXCEPT ( a ) FROM t WHERE a IS NOT NULL AND b NOT IN ( 1 ) OR c LIKE 'x' OR TRUE;
		CREATE TEMPORARY TABLE t ( a STRING , b ARRAY < BIGINT > , PRIMARY KEY ( a ) NOT ENFORCED , WATERMARK FOR b AS b - INTERVAL '1' DAY );
		CREATE OR REPLACE MATERIALIZED VIEW v WITH ( 'a' = 'b' ) AS WITH w AS ( SELECT 1 ) SELECT CASE WHEN a THEN 1 ELSE 2 END ,
		COUNT(*) FILTER ( WHERE EXISTS ( SELECT 1 ) ) FROM HOP ( TABLE t , DESCRIPTOR ( a ) , INTERVAL '1' SECOND , INTERVAL '1' HOUR )
		LEFT OUTER JOIN u FOR SYSTEM_TIME AS OF a ON a = b CROSS JOIN UNNEST ( a ) WITH ORDINALITY INNER JOIN w USING ( a )
		GROUP BY ROLLUP ( a ) HAVING a BETWEEN 1 AND 2 EMIT FIRST PER a EVERY INTERVAL '1' MINUTE;
		INSERT INTO t SELECT LAG(a) OVER ( PARTITION BY a ORDER BY b DESC NULLS LAST ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW )
		FROM t QUALIFY a UNION ALL SELECT 1 INTERSECT SELECT 2 ORDER BY a LIMIT 1 OFFSET 2 EMIT CHANGES;
		SELECT * FROM t MATCH_RECOGNIZE ( PARTITION BY a ORDER BY b MEASURES x.a AS a ONE ROW PER MATCH AFTER MATCH SKIP PAST LAST ROW
		PATTERN ( x ) WITHIN INTERVAL '1' DAY DEFINE x AS FALSE ) GROUP BY GROUPING SETS ( ( a ) ) FETCH FIRST 1 ROWS ONLY`
	if _, err := syntax.Parse(script); err != nil {
		t.Fatal(err)
	}
	for _, at := range regexp.MustCompile(`[A-Z_]+`).FindAllStringIndex(script, -1) {
		before, word := script[:at[0]], script[at[0]:at[1]]
		if isKeyword(word) && !slices.Contains(After(before).Keywords, word) {
			t.Errorf("%s is not suggested after %q", word, before[max(0, len(before)-40):])
		}
	}
}
