// Package suggest completes the words and names of SQL while a user types. The prompt of "gregor sql" calls it. The console asks
// only what the grammar allows next, and finds the names in the browser, to avoid a request for each key.
package suggest

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// Keywords returns the words of the language that are not functions, in order.
func Keywords() []string { return slices.Sorted(strings.FieldsSeq(keywords)) }

// Next is what the grammar allows at a place.
type Next struct {
	Keywords           []string // the more usual ones first
	Columns, Functions bool
}

// After returns what may follow a text that ends between two words. After a mistake, that is everything.
func After(text string) Next {
	all := strings.Fields(keywords)
	expected, isKnown := syntax.Expect(text)
	if !isKnown {
		return Next{Keywords: all, Columns: true, Functions: true}
	}
	if before := scan(text); len(before) > 0 && strings.EqualFold(before[len(before)-1].text, "SELECT") {
		expected.Words = append(expected.Words, "FROM") // users write it first, to get the topic's columns
	}
	fitting := slices.DeleteFunc(all, func(word string) bool { return !slices.Contains(expected.Words, word) })
	return Next{Keywords: fitting, Columns: expected.Column, Functions: expected.Value}
}

const keywords = `SELECT DISTINCT EXCEPT FROM WHERE GROUP BY HAVING ORDER LIMIT OFFSET AS AND OR NOT IN IS NULL TRUE FALSE BETWEEN LIKE ILIKE
	CASE WHEN THEN ELSE END LEFT RIGHT FULL INNER OUTER CROSS JOIN ON USING UNION ALL ASC DESC INTERVAL FILTER EMIT CHANGES FIRST PER EVERY
	CREATE TEMPORARY TABLE TABLES MATERIALIZED VIEW WITH SET SHOW DESCRIBE EXPLAIN INSERT INTO REPLACE QUERY QUERIES PAUSE RESUME RESET DROP
	PRIMARY ENFORCED WATERMARK FOR SYSTEM_TIME OF OVER PARTITION QUALIFY WINDOW ROWS ROW RANGE UNBOUNDED PRECEDING FOLLOWING CURRENT
	UNNEST ORDINALITY TUMBLE HOP CUMULATE SESSION DESCRIPTOR MATCH_RECOGNIZE MEASURES ONE MATCH AFTER SKIP PAST LAST TO NEXT PATTERN WITHIN DEFINE
	SECOND MINUTE HOUR DAY MONTH YEAR STRING BIGINT DOUBLE DECIMAL BOOLEAN BYTES DATE TIMESTAMP
	FETCH ONLY IGNORE RESPECT NULLS ARRAY MAP METADATA VIRTUAL EXECUTE STATEMENT BEGIN EXISTS INTERSECT VALUES ROLLUP CUBE GROUPING SETS
	CANCEL REBUILD`
