package syntax

import "strings"

const (
	exportInstead = "export the rows with -o parquet, and use an engine such as DuckDB"
	topicCommands = `use "gregor topic"`
)

type leftOutFeature struct{ words, name, remedy string }

// leftOut lists what other dialects have. The parser looks here only when it cannot go on.
var leftOut = []leftOutFeature{
	{"SELECT", "a subquery without parentheses of its own", "enclose it in them; separate statements with a semicolon"},
	{"IGNORE NULLS", "IGNORE NULLS", "leave those rows out with WHERE"},
	{"RESPECT NULLS", "RESPECT NULLS", "remove it: that is the default"},
	{"LATERAL", "LATERAL with a subquery or TABLE", exportInstead},
	{"NATURAL", "NATURAL JOIN", "name the columns with USING (…)"},
	{"SIMILAR", "SIMILAR TO", `use REGEXP(x, '(?s)^(…)$'), and write .* for %, . for _ and \. for a dot`},
	{"RLIKE", "RLIKE", "use REGEXP(x, '…')"},
	{"PARTITION BY", "PARTITION BY", "set the output's key with WITH ('key' = 'column')"},
	{"VALUES", "VALUES", `write records with "gregor produce"`},
	{"UPDATE", "UPDATE", `write a new record with "gregor produce"`},
	{"MERGE", "MERGE", `write a new record with "gregor produce"`},
	{"DELETE", "DELETE", `use "gregor topic trim" or "gregor topic erase"`},
	{"TRUNCATE", "TRUNCATE", `use "gregor topic trim"`},
	{"ALTER", "ALTER", topicCommands + ", or declare columns with CREATE TEMPORARY TABLE"},
	{"DROP TABLE", "DROP TABLE", `use "gregor topic delete" for a topic, and DROP QUERY for a continuous query`},
	{"DROP MATERIALIZED", "DROP MATERIALIZED VIEW", `use DROP QUERY, and then "gregor topic delete" for its topic`},
	{"REFRESH", "REFRESH", "a materialized view is always refreshed; DESCRIBE QUERY shows its lag"},
	{"CREATE VIEW", "a stored view", "write CREATE TEMPORARY VIEW, which lasts for the script, or CREATE MATERIALIZED VIEW, which writes a topic"},
	{"CREATE FUNCTION", "CREATE FUNCTION", "use the streams library for your own functions"},
	{"ADD JAR", "ADD JAR", "remove it: Kafka's connector and its formats are built in"},
	{"USE", "USE", "choose the cluster with --bootstrap or --context"},
}

// rejectLeftOut fails if what comes next is in leftOut.
func (p *parser) rejectLeftOut() { p.rejectAny(leftOut) }

func (p *parser) rejectAny(features []leftOutFeature) {
	for _, feature := range features {
		if p.withoutOffers().sees(strings.Fields(feature.words)...) {
			panic(Errorf(p.next.Span, "%s is not supported", feature.name).Try("%s", feature.remedy))
		}
	}
}

// rejectCreation names what CREATE would make, also if OR REPLACE or TEMPORARY precedes that.
func (p *parser) rejectCreation() {
	for _, feature := range leftOut {
		if feature.words == "CREATE "+p.next.key {
			panic(Errorf(p.next.Span, "%s is not supported", feature.name).Try("%s", feature.remedy))
		}
	}
}

// clauseWords are not reserved, but are an alias only after AS.
var clauseWords = strings.Fields(`AT CROSS EMIT EXCEPT FETCH FOR FULL ILIKE INNER INTERSECT LEFT MATCH_RECOGNIZE NATURAL OFFSET OVER
	PARTITION QUALIFY RIGHT RLIKE SIMILAR UNION USING WINDOW WITH WITHIN`)

// joinWords change the meaning of a JOIN that follows them, in other dialects. The values are remedies.
var joinWords = map[string]string{
	"ANTI":       "use LEFT JOIN, and WHERE with a column of the joined table IS NULL",
	"SEMI":       "use JOIN with a table that has one row for each key, or SELECT DISTINCT, which also merges equal rows of the first table",
	"ANY":        "use JOIN with a table that has one row for each key",
	"OUTER":      "use FULL JOIN, which keeps the unmatched rows of both tables",
	"ASOF":       "use JOIN t FOR SYSTEM_TIME AS OF, with the time of the first table",
	"TEMPORAL":   "use JOIN t FOR SYSTEM_TIME AS OF, with the time of the first table",
	"POSITIONAL": "use JOIN … ON with an equality",
	"PASTE":      "use JOIN … ON with an equality",
}

// postfixWords are operators that follow their operand, in other dialects.
var postfixWords = map[string]string{"ISNULL": "write IS NULL", "NOTNULL": "write IS NOT NULL"}
