package nexmark

import (
	"fmt"
	"strings"
)

// Query is one of the benchmark's queries. Its texts have double quotes around names; Statements turns them into backticks.
type Query struct {
	Name, Title string
	Reads       []string // the tables
	view, text  string
	duckDB      string // replaces the text in DuckDB
	// Key has the columns that identify a row, if results update each other.
	Key []string
	// IsOneOff says that neither Gregor nor Flink runs it as a continuous query.
	IsOneOff bool
	// awaitsWatermark says that the last results need later events.
	awaitsWatermark bool
	// byTotals says that the results depend on the clock. What must agree is the sum of the second column for each value of the first.
	byTotals bool
	// keepsEvents says that the events of one input would meet those of the next, if they had the same ids or categories.
	keepsEvents, keepsCategories bool
	// untied has the columns that are the same whichever row wins a tie in ROW_NUMBER. With ignoresTies, only those count.
	untied      []int
	ignoresTies bool
}

// SideInput is the table that q13 looks up. It is a compacted topic.
const SideInput = "side_input"

const eventTime = `"dateTime" TIMESTAMP(3), extra STRING, WATERMARK FOR "dateTime" AS "dateTime" - INTERVAL '4' SECOND`

var columns = map[string]string{
	"person": `id BIGINT, name STRING, emailAddress STRING, creditCard STRING, city STRING, state STRING, ` + eventTime,
	"auction": `id BIGINT, itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT, expires TIMESTAMP(3), seller BIGINT,
		category BIGINT, ` + eventTime,
	"bid":     `auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ` + eventTime,
	SideInput: `"key" BIGINT, "value" STRING, PRIMARY KEY ("key") NOT ENFORCED`,
}

const (
	day       = `DATE_FORMAT("dateTime", 'yyyy-MM-dd')`
	channelID = `REGEXP_EXTRACT(url, '(&|^)channel_id=([^&]*)', 2)`
)

var bids, auctionsAndBids = []string{"bid"}, []string{"auction", "bid"}

const (
	bidColumns  = `auction, bidder, price, channel, url, "dateTime", extra`
	winningBids = `FROM auction A, bid B WHERE A.id = B.auction AND B."dateTime" BETWEEN A."dateTime" AND A.expires`
	hotItems    = `SELECT auction, COUNT(*) AS num, window_start AS starttime, window_end AS endtime
		FROM TABLE(HOP(TABLE bid, DESCRIPTOR("dateTime"), INTERVAL '2' SECOND, INTERVAL '10' SECOND)) GROUP BY auction, window_start, window_end`
	sales = `(SELECT A.seller, B.price, B."dateTime",
		ROW_NUMBER() OVER (PARTITION BY A.id, A.seller ORDER BY B.price DESC, B."dateTime") AS rownum ` + winningBids + `) Q WHERE rownum <= 1`
	lastSales = `(PARTITION BY seller ORDER BY "dateTime" ROWS BETWEEN 10 PRECEDING AND CURRENT ROW)`
	// laterRecord breaks DuckDB's ties as Gregor does with four partitions.
	laterRecord = `rowid % 4 DESC, rowid DESC`
)

// inTenSeconds returns the FROM of a tumbling window.
func inTenSeconds(table string) string {
	return `TABLE(TUMBLE(TABLE ` + table + `, DESCRIPTOR("dateTime"), INTERVAL '10' SECOND))`
}

func firstBids(columns, partition, order string, n int) string {
	return fmt.Sprintf(`SELECT %s FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY %s ORDER BY %s) AS rank_number FROM bid) WHERE rank_number <= %d`,
		columns, partition, order, n)
}

// Queries differ from the benchmark's where their comments say so.
var Queries = []Query{
	{Name: "q0", Title: "pass through", Reads: bids, text: `SELECT auction, bidder, price, "dateTime", extra FROM bid`},
	{Name: "q1", Title: "currency conversion", Reads: bids, text: `SELECT auction, bidder, 0.908 * price AS price, "dateTime", extra FROM bid`},
	{Name: "q2", Title: "selection", Reads: bids, text: `SELECT auction, price FROM bid WHERE MOD(auction, 123) = 0`},
	{Name: "q3", Title: "local item suggestion", Reads: []string{"auction", "person"}, keepsEvents: true,
		text: `SELECT P.name, P.city, P.state, A.id FROM auction AS A INNER JOIN person AS P ON A.seller = P.id
			WHERE A.category = 10 AND (P.state = 'OR' OR P.state = 'ID' OR P.state = 'CA')`},
	// The cast is an addition, as in q17.
	{Name: "q4", Title: "average price for a category", Reads: auctionsAndBids, Key: []string{"category"}, keepsEvents: true, keepsCategories: true,
		text: `SELECT Q.category, CAST(AVG(Q."final") AS BIGINT) AS "final"
			FROM (SELECT MAX(B.price) AS "final", A.category ` + winningBids + ` GROUP BY A.id, A.category) Q GROUP BY Q.category`,
		duckDB: `SELECT category, SUM(price) // COUNT(*)
			FROM (SELECT MAX(B.price) AS price, A.category ` + winningBids + ` GROUP BY A.id, A.category) GROUP BY category`},
	{Name: "q5", Title: "hot items", Reads: bids, awaitsWatermark: true,
		text: `SELECT AuctionBids.auction, AuctionBids.num FROM (` + hotItems + `) AS AuctionBids
			JOIN (SELECT MAX(num) AS maxn, starttime, endtime FROM (` + hotItems + `) AS CountBids GROUP BY starttime, endtime) AS MaxBids
			ON AuctionBids.starttime = MaxBids.starttime AND AuctionBids.endtime = MaxBids.endtime AND AuctionBids.num >= MaxBids.maxn`,
		duckDB: `SELECT auction, COUNT(*) FROM bid, range(5) AS slides(i) GROUP BY auction, epoch_ms(dateTime) // 2000 - i
			QUALIFY COUNT(*) = MAX(COUNT(*)) OVER (PARTITION BY epoch_ms(dateTime) // 2000 - i)`},
	// The cast is an addition, and so is the earlier bid's win in a tie.
	{Name: "q6", Title: "average selling price by seller", Reads: auctionsAndBids, IsOneOff: true,
		text:   `SELECT seller, CAST(AVG(price) OVER ` + lastSales + ` AS BIGINT) AS average FROM ` + sales,
		duckDB: `SELECT seller, SUM(price) OVER ` + lastSales + ` // COUNT(*) OVER ` + lastSales + ` FROM ` + sales},
	{Name: "q7", Title: "highest bid", Reads: bids, awaitsWatermark: true,
		text: `SELECT B.auction, B.price, B.bidder, B."dateTime", B.extra FROM bid B
			JOIN (SELECT MAX(price) AS maxprice, window_end AS "dateTime" FROM ` + inTenSeconds("bid") + ` GROUP BY window_start, window_end) B1
			ON B.price = B1.maxprice WHERE B."dateTime" BETWEEN B1."dateTime" - INTERVAL '10' SECOND AND B1."dateTime"`,
		duckDB: `SELECT auction, price, bidder, dateTime, extra FROM bid
			JOIN (SELECT MAX(price) AS maxprice, time_bucket(INTERVAL 10 SECOND, dateTime) AS since FROM bid GROUP BY since)
			ON price = maxprice WHERE dateTime BETWEEN since AND since + INTERVAL 10 SECOND`},
	{Name: "q8", Title: "new users", Reads: []string{"person", "auction"}, awaitsWatermark: true,
		text: `SELECT P.id, P.name, P.starttime
			FROM (SELECT id, name, window_start AS starttime, window_end AS endtime FROM ` + inTenSeconds("person") + `
				GROUP BY id, name, window_start, window_end) P
			JOIN (SELECT seller, window_start AS starttime, window_end AS endtime FROM ` + inTenSeconds("auction") + `
				GROUP BY seller, window_start, window_end) A
			ON P.id = A.seller AND P.starttime = A.starttime AND P.endtime = A.endtime`,
		duckDB: `SELECT DISTINCT P.id, P.name, time_bucket(INTERVAL 10 SECOND, P.dateTime) FROM person P JOIN auction A
			ON P.id = A.seller AND time_bucket(INTERVAL 10 SECOND, P.dateTime) = time_bucket(INTERVAL 10 SECOND, A.dateTime)`},
	{Name: "q9", Title: "winning bids", Reads: auctionsAndBids, Key: []string{"id"}, keepsEvents: true,
		text: `SELECT id, itemName, description, initialBid, reserve, "dateTime", expires, seller, category, extra,
				auction, bidder, price, bid_dateTime, bid_extra
			FROM (SELECT A.*, B.auction, B.bidder, B.price, B."dateTime" AS bid_dateTime, B.extra AS bid_extra,
				ROW_NUMBER() OVER (PARTITION BY A.id ORDER BY B.price DESC, B."dateTime" ASC) AS rownum ` + winningBids + `) WHERE rownum <= 1`},
	// It writes a topic instead of files.
	{Name: "q10", Title: "log with partition columns", Reads: bids,
		text: `SELECT auction, bidder, price, "dateTime", extra, ` + day + ` AS dt, DATE_FORMAT("dateTime", 'HH:mm') AS hm FROM bid`},
	{Name: "q11", Title: "user sessions", Reads: bids, awaitsWatermark: true,
		text: `SELECT bidder, COUNT(*) AS bid_count, SESSION_START("dateTime", INTERVAL '10' SECOND) AS starttime,
			SESSION_END("dateTime", INTERVAL '10' SECOND) AS endtime FROM bid GROUP BY bidder, SESSION("dateTime", INTERVAL '10' SECOND)`,
		duckDB: `WITH gaps AS (SELECT bidder, dateTime AS t, t - LAG(t) OVER (PARTITION BY bidder ORDER BY t) AS gap FROM bid),
			sessions AS (SELECT *, COUNT(*) FILTER (gap > INTERVAL 10 SECOND) OVER (PARTITION BY bidder ORDER BY t) AS n FROM gaps)
			SELECT bidder, COUNT(*), MIN(t), MAX(t) + INTERVAL 10 SECOND FROM sessions GROUP BY bidder, n`},
	{Name: "q12", Title: "processing time windows", Reads: bids, byTotals: true,
		view: `CREATE TEMPORARY VIEW timed AS SELECT *, PROCTIME() AS p_time FROM bid`,
		text: `SELECT bidder, COUNT(*) AS bid_count, window_start AS starttime, window_end AS endtime
			FROM TABLE(TUMBLE(TABLE timed, DESCRIPTOR(p_time), INTERVAL '10' SECOND)) GROUP BY bidder, window_start, window_end`,
		duckDB: `SELECT bidder, COUNT(*) FROM bid GROUP BY bidder`},
	// It reads its side input from a topic instead of a file.
	{Name: "q13", Title: "side input join", Reads: []string{"bid", SideInput},
		text: `SELECT b.auction, b.bidder, b.price, b."dateTime", s."value" FROM (SELECT *, PROCTIME() AS p_time FROM bid) b
			JOIN side_input FOR SYSTEM_TIME AS OF b.p_time AS s ON MOD(b.auction, 10000) = s."key"`,
		duckDB: `SELECT auction, bidder, price, dateTime, value FROM bid JOIN side_input ON auction % 10000 = key`},
	// It lacks the column of the user function.
	{Name: "q14", Title: "calculation", Reads: bids,
		text: `SELECT auction, bidder, 0.908 * price AS price,
			CASE WHEN HOUR("dateTime") >= 8 AND HOUR("dateTime") <= 18 THEN 'dayTime'
				WHEN HOUR("dateTime") <= 6 OR HOUR("dateTime") >= 20 THEN 'nightTime' ELSE 'otherTime' END AS bidTimeType, "dateTime", extra
			FROM bid WHERE 0.908 * price > 1000000 AND 0.908 * price < 50000000`},
	{Name: "q15", Title: "bidding statistics", Reads: bids, Key: []string{"day"},
		text: `SELECT ` + day + ` AS "day", ` + statistics + ` FROM bid GROUP BY ` + day},
	{Name: "q16", Title: "channel statistics", Reads: bids, Key: []string{"channel", "day"},
		text: `SELECT channel, ` + day + ` AS "day", MAX(DATE_FORMAT("dateTime", 'HH:mm')) AS "minute", ` + statistics +
			` FROM bid GROUP BY channel, ` + day},
	// The cast is an addition, which changes nothing in Flink. Its average of integers is an integer.
	{Name: "q17", Title: "auction statistics", Reads: bids, Key: []string{"auction", "day"},
		text: `SELECT auction, ` + day + ` AS "day", ` + countsByRank("*", "bids") + `, MIN(price) AS min_price, MAX(price) AS max_price,
			CAST(AVG(price) AS BIGINT) AS avg_price, SUM(price) AS sum_price FROM bid GROUP BY auction, ` + day,
		duckDB: `SELECT auction, ` + day + `, ` + countsByRank("*", "bids") + `, MIN(price), MAX(price), SUM(price) // COUNT(*), SUM(price)
			FROM bid GROUP BY ALL`},
	{Name: "q18", Title: "last bid", Reads: bids, Key: []string{"auction", "bidder"}, keepsEvents: true, untied: []int{0, 1, 5},
		text:   firstBids(bidColumns, "bidder, auction", `"dateTime" DESC`, 1),
		duckDB: firstBids(bidColumns, "bidder, auction", `"dateTime" DESC, `+laterRecord, 1)},
	{Name: "q19", Title: "top ten prices", Reads: bids, Key: []string{"auction", "rank_number"}, keepsEvents: true, untied: []int{0, 2, 7},
		text:   firstBids(bidColumns+", rank_number", "auction", "price DESC", 10),
		duckDB: firstBids(bidColumns+", rank_number", "auction", "price DESC, "+laterRecord, 10)},
	{Name: "q20", Title: "bids with their auctions", Reads: auctionsAndBids, keepsEvents: true,
		text: `SELECT auction, bidder, price, channel, url, B."dateTime" AS bid_dateTime, B.extra AS bid_extra, itemName, description, initialBid,
				reserve, A."dateTime" AS auction_dateTime, expires, seller, category, A.extra AS auction_extra
			FROM bid AS B INNER JOIN auction AS A ON B.auction = A.id WHERE A.category = 10`},
	{Name: "q21", Title: "channel ids", Reads: bids,
		text: `SELECT auction, bidder, price, channel,
			CASE WHEN LOWER(channel) = 'apple' THEN '0' WHEN LOWER(channel) = 'google' THEN '1' WHEN LOWER(channel) = 'facebook' THEN '2'
				WHEN LOWER(channel) = 'baidu' THEN '3' ELSE ` + channelID + ` END AS channel_id
			FROM bid WHERE ` + channelID + ` IS NOT NULL OR LOWER(channel) IN ('apple', 'google', 'facebook', 'baidu')`},
	{Name: "q22", Title: "URL directories", Reads: bids,
		text: `SELECT auction, bidder, price, channel, SPLIT_INDEX(url, '/', 3) AS dir1, SPLIT_INDEX(url, '/', 4) AS dir2,
			SPLIT_INDEX(url, '/', 5) AS dir3 FROM bid`},
}

var statistics = countsByRank("*", "bids") + ", " + countsByRank("DISTINCT bidder", "bidders") + ", " + countsByRank("DISTINCT auction", "auctions")

// countsByRank returns four counts: of all bids, and of those in each range of prices.
func countsByRank(what, name string) string {
	return fmt.Sprintf(`COUNT(%[1]s) AS total_%[2]s, COUNT(%[1]s) FILTER (WHERE price < 10000) AS rank1_%[2]s,
		COUNT(%[1]s) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_%[2]s,
		COUNT(%[1]s) FILTER (WHERE price >= 1000000) AS rank3_%[2]s`, what, name)
}

func backticks(text string) string { return strings.ReplaceAll(text, `"`, "`") }

// Columns returns the declaration of a table's columns, for Gregor and Flink.
func Columns(table string) string { return backticks(columns[table]) }

// Statements returns what both Gregor and Flink run: the statement that creates a view, or nothing, and the SELECT.
func (q Query) Statements() (view, query string) { return backticks(q.view), backticks(q.text) }

// ForBenchmark returns a query that waits less for the clock, if it has windows of processing time. Any row may win its ties.
func (q Query) ForBenchmark() Query {
	if q.ignoresTies = true; q.byTotals {
		q.text = strings.ReplaceAll(q.text, "'10' SECOND", "'1' SECOND")
	}
	return q
}

// Next returns the events that can follow some others, and give the same rows again.
func (q Query) Next(in Input) Input {
	if in.Day = in.Day.AddDate(0, 0, 1); q.keepsEvents {
		in.Round++
	}
	if q.keepsCategories {
		in.CategoryRound++
	}
	return in
}

// Script returns the statements that start the query on Gregor.
func (q Query) Script(output string) string { return q.script("INSERT INTO " + output + " ") }

func (q Query) script(beforeSelect string) string {
	var statements []string
	if q.awaitsWatermark {
		statements = append(statements, "SET 'table.exec.source.idle-timeout' = '0'") // the events are years behind the clock
	}
	for _, table := range q.Reads {
		statements = append(statements, fmt.Sprintf("CREATE TEMPORARY TABLE %s (%s)", table, Columns(table)))
	}
	view, query := q.Statements()
	if view != "" {
		statements = append(statements, view)
	}
	return strings.Join(append(statements, beforeSelect+query), ";\n")
}
