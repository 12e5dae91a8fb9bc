package released

// This file has the queries that the archive of viewFormat adds to storedQueries, and their results for queryRounds. The archive
// depends on them, so they must not change.
//
// After the stored rounds, payment 1 is in the state of each sequence, and begins a match. Payments 2 and 3 wait for the watermark.
// Payment 4 then arrives out of order, between those two.

const viewFormat = 9

const (
	shopTotals  = `(SELECT account, shop, SUM(cents) AS total FROM payments GROUP BY account, shop)`
	hours       = `TUMBLE(TABLE payments, DESCRIPTOR(at), INTERVAL '1' HOUR)`
	monthOfLife = `SET 'table.exec.state.ttl' = '30 d';`
)

// Between them, these have every step with state that plan version 1 lacks.
var storedViewsAndSequences = []storedQuery{
	{name: "tiers", isView: true, isUpdating: true,
		selection: `SELECT o.account, o.name, l.tier FROM owners o JOIN plans l ON l._key = o._key`},
	{name: "reasons", isView: true, isUpdating: true,
		selection: `SELECT p.account, p.id, r.reason FROM payments p LEFT JOIN refunds r ON r.account = p.account AND r.payment = p.id`},
	{name: "spread", isView: true, isUpdating: true, selection: `SELECT account, COUNT(DISTINCT total) AS shops, SUM(total) AS total,
		MIN(total) AS low, MAX(total) AS high FROM ` + shopTotals + ` GROUP BY account`},
	{name: "rarest", isView: true, isUpdating: true,
		selection: `SELECT account, shop FROM ` + shopTotals + ` QUALIFY ROW_NUMBER() OVER (PARTITION BY account ORDER BY total) = 1`},
	{name: "largest", isView: true, isUpdating: true,
		selection: `SELECT account, id FROM payments QUALIFY ROW_NUMBER() OVER (PARTITION BY account ORDER BY cents DESC) <= 2`},
	{name: "counted", isView: true, isUpdating: true, settings: monthOfLife,
		selection: `SELECT account, COUNT(*) AS n FROM payments GROUP BY account`},
	{name: "peaks", selection: `SELECT account, id FROM ` + hours + `
		QUALIFY ROW_NUMBER() OVER (PARTITION BY account, window_end ORDER BY cents DESC) = 1`},
	{name: "typical", selection: `SELECT account, PERCENTILE_DISC(0.5) WITHIN GROUP (ORDER BY cents) AS median,
		ARRAY_AGG(id ORDER BY at) AS ids FROM ` + hours + ` GROUP BY account, window_start, window_end`},
	{name: "running", selection: `SELECT account, id, SUM(cents) OVER w AS total, COUNT(DISTINCT shop) OVER w AS shops,
		LAG(id) OVER w AS earlier FROM payments WINDOW w AS (PARTITION BY account ORDER BY at)`},
	// This frame has more rows than fit in the entry of its key.
	{name: "framed", selection: `SELECT account, id, SUM(cents) OVER (PARTITION BY account ORDER BY at ROWS 49 PRECEDING) AS total
		FROM payments CROSS JOIN generate_series(1, 40) AS copies (n) QUALIFY n = 40`},
	{name: "firsts", settings: monthOfLife,
		selection: `SELECT account, id FROM payments QUALIFY ROW_NUMBER() OVER (PARTITION BY account, shop ORDER BY at) = 1`},
	{name: "arrivals", selection: `SELECT account, id FROM payments
		QUALIFY ROW_NUMBER() OVER (PARTITION BY account, shop, cents > 5000 ORDER BY PROCTIME()) = 1`},
	{name: "rises", selection: `SELECT * FROM payments MATCH_RECOGNIZE (PARTITION BY account ORDER BY at
		MEASURES a.id AS opened, SUM(b.cents) AS total, c.id AS closed AFTER MATCH SKIP PAST LAST ROW
		PATTERN (a b+? c) WITHIN INTERVAL '10' DAY DEFINE a AS cents = 1, b AS cents > PREV(cents), c AS cents >= 1000)`},
}

// viewAndSequenceResults has, for each round, what queryRound.results has for storedQueries.
var viewAndSequenceResults = []map[string][]string{
	{
		"tiers":    {`"name":"owner","tier":1`},
		"reasons":  {`"id":1,"reason":"both stored"`},
		"spread":   {`"shops":1,"total":1,"low":1,"high":1`},
		"rarest":   {`"shop":"a"`},
		"largest":  {`"id":1`},
		"counted":  {`"n":1`},
		"arrivals": {`"id":1`},
	},
	{
		"tiers":    {`"name":"owner","tier":3`},
		"reasons":  {`"id":1,"reason":"both stored"`, `"id":2,"reason":null`, `"id":3,"reason":null`},
		"spread":   {`"shops":2,"total":1011,"low":11,"high":1000`},
		"largest":  {`"id":2`, `"id":3`},
		"counted":  {`"n":3`},
		"peaks":    {`"id":1`},
		"typical":  {`"median":1,"ids":[1]`},
		"running":  {`"id":1,"total":1,"shops":1,"earlier":null`},
		"framed":   {`"id":1,"total":40`},
		"firsts":   {`"id":1`},
		"arrivals": {`"id":3`},
	},
	{ // The views take back rows that the release has written.
		"reasons": {`"id":1,"reason":"both stored"`, `"id":2,"reason":"payment stored"`, `"id":3,"reason":null`,
			`"id":4,"reason":"refund stored"`},
		"spread":  {`"shops":2,"total":1111,"low":111,"high":1000`},
		"largest": {`"id":3`, `"id":4`},
		"counted": {`"n":4`},
	},
	{ // The stored runner-up takes the first place, and the waiting rows pass the sequences.
		"tiers": {`"name":"owner","tier":4`},
		"reasons": {`"id":1,"reason":"both stored"`, `"id":2,"reason":"payment stored"`, `"id":3,"reason":null`,
			`"id":4,"reason":"refund stored"`, `"id":5,"reason":"both new"`},
		"spread":  {`"shops":2,"total":11111,"low":1000,"high":10111`},
		"rarest":  {`"shop":"b"`},
		"largest": {`"id":3`, `"id":5`},
		"counted": {`"n":5`},
		"peaks":   {`"id":3`},
		"typical": {`"median":100,"ids":[2,4,3]`},
		"running": {`"id":2,"total":11,"shops":1,"earlier":1`, `"id":4,"total":111,"shops":1,"earlier":2`,
			`"id":3,"total":1111,"shops":2,"earlier":4`},
		"framed":   {`"id":2,"total":410`, `"id":4,"total":4100`, `"id":3,"total":41000`},
		"firsts":   {`"id":3`},
		"arrivals": {`"id":5`},
		"rises":    {`"opened":1,"total":110,"closed":3`},
	},
}
