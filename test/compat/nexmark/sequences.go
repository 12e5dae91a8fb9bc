package nexmark

const lastTenSeconds = `(PARTITION BY auction ORDER BY "dateTime" RANGE BETWEEN INTERVAL '10' SECOND PRECEDING AND CURRENT ROW)`

// Sequences are further queries of the bids, which Nexmark does not have. Their results do not depend on the order of bids that tie.
var Sequences = []Query{
	{Name: "deduplication", Title: "deduplication", Reads: bids, awaitsWatermark: true, keepsEvents: true,
		text: firstBids(`auction, bidder, "dateTime"`, "bidder, auction", `"dateTime"`, 1)},
	{Name: "average", Title: "moving average", Reads: bids, awaitsWatermark: true,
		text:   `SELECT auction, price, "dateTime", CAST(AVG(price) OVER ` + lastTenSeconds + ` AS BIGINT) AS average FROM bid`,
		duckDB: `SELECT auction, price, dateTime, SUM(price) OVER w // COUNT(*) OVER w FROM bid WINDOW w AS ` + lastTenSeconds},
	{Name: "pattern", Title: "pattern", Reads: bids, awaitsWatermark: true,
		text: `SELECT auction, lowest, highest, reached FROM bid MATCH_RECOGNIZE (PARTITION BY auction ORDER BY "dateTime", price
			MEASURES A.price AS lowest, C.price AS highest, C."dateTime" AS reached AFTER MATCH SKIP TO NEXT ROW
			PATTERN (A B C) WITHIN INTERVAL '10' SECOND DEFINE B AS B.price > A.price, C AS C.price > B.price)`,
		duckDB: `SELECT auction, price, LEAD(price, 2) OVER w AS highest, LEAD(dateTime, 2) OVER w AS reached FROM bid
			WINDOW w AS (PARTITION BY auction ORDER BY dateTime, price)
			QUALIFY LEAD(price) OVER w > price AND highest > LEAD(price) OVER w AND reached < dateTime + INTERVAL 10 SECOND`},
}
