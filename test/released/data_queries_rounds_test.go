package released

// This file has the continuous queries in the archives of queryFormats, with their inputs and results. The archives depend on
// the queries and on the stored rounds, so these must not change.

// queryPreamble turns the idle timeout off. Only records then close a window, whatever the year is.
const queryPreamble = `SET 'table.exec.source.idle-timeout' = '0';
CREATE TEMPORARY TABLE payments (WATERMARK FOR at AS at - INTERVAL '1' HOUR);
CREATE TEMPORARY TABLE refunds (WATERMARK FOR at AS at - INTERVAL '1' HOUR);`

// The accounts have state in both partitions, so a later version must send each key to the same partition as the release.
const queryPartitions = 2

var queryAccounts = []string{"ann", "bob", "eve", "joe"}

// storedQuery writes to the topic with its name.
type storedQuery struct {
	name, settings, selection string
	isUpdating, isView        bool
	flags                     []string
}

// Between them, these have every step with state of plan version 1.
var storedQueries = []storedQuery{
	{name: "hourly", selection: `SELECT account, COUNT(*) AS n, COUNT(DISTINCT shop) AS shops, SUM(cents) AS total, AVG(cents) AS mean,
		MIN(cents) AS low, MAX(cents) AS high FROM TUMBLE(TABLE payments, DESCRIPTOR(at), INTERVAL '1' HOUR)
		GROUP BY account, window_start, window_end`},
	{name: "hopping", selection: `SELECT account, window_start, SUM(cents) AS total
		FROM HOP(TABLE payments, DESCRIPTOR(at), INTERVAL '1' HOUR, INTERVAL '2' HOUR) GROUP BY account, window_start, window_end`},
	{name: "sessions", selection: `SELECT account, window_start, SUM(cents) AS total
		FROM SESSION(TABLE payments PARTITION BY account, DESCRIPTOR(at), INTERVAL '10' MINUTE) GROUP BY account, window_start, window_end`},
	{name: "totals", selection: `SELECT account, SUM(cents) AS total FROM payments GROUP BY account`, isUpdating: true},
	{name: "refunded", selection: `SELECT p.account, p.id, r.reason FROM payments p
		LEFT JOIN refunds r ON r.account = p.account AND r.payment = p.id AND r.at BETWEEN p.at AND p.at + INTERVAL '1' HOUR`},
	{name: "named", selection: `SELECT p.account, p.id, o.name FROM payments p LEFT JOIN owners o ON o._key = p.account`},
	{name: "priced", selection: `SELECT p.account, p.id, l.tier FROM payments p
		LEFT JOIN plans FOR SYSTEM_TIME AS OF p.at AS l ON l._key = p.account`},
	{name: "alerts", selection: `SELECT account, MIN(id) AS id FROM TUMBLE(TABLE payments, DESCRIPTOR(at), INTERVAL '1' MINUTE)
		GROUP BY account, window_start, window_end EMIT FIRST PER account EVERY INTERVAL '1' HOUR`},
	{name: "cheap", selection: `SELECT account, tier FROM plans WHERE tier < 4`, isUpdating: true},
	{name: "recent", selection: `SELECT account, id FROM payments`, flags: []string{"--from", "latest"}},
}

// queryInput is a record without its account. Its time is a day of January 2020, an hour and a minute.
type queryInput struct{ topic, at, fields string }

// queryRound has inputs, and by query the results that they add for each account. For a query of updates, it has all current rows.
type queryRound struct {
	inputs  []queryInput
	results map[string][]string
}

var queryRounds = []queryRound{
	{ // The state of this day expires in the next round, so that the release trims its changelogs.
		inputs: []queryInput{
			{"owners", "01 08:00", `"name":"owner"`},
			{"plans", "01 08:00", `"tier":1`},
			{"payments", "01 09:00", `"id":1,"shop":"a","cents":1`},
			{"refunds", "01 09:01", `"payment":1,"reason":"both stored"`},
		},
		results: map[string][]string{
			"totals":   {`"total":1`},
			"refunded": {`"id":1,"reason":"both stored"`},
			"named":    {`"id":1,"name":"owner"`},
			"priced":   {`"id":1,"tier":1`},
			"alerts":   {`"id":1`},
			"cheap":    {`"tier":1`},
		},
	},
	{ // This round leaves open windows, two sessions, two payments without a refund, and a refund without its payment.
		inputs: []queryInput{
			{"plans", "05 08:00", `"tier":2`},
			{"plans", "05 09:30", `"tier":3`},
			{"payments", "05 09:00", `"id":2,"shop":"a","cents":10`},
			{"payments", "05 09:16", `"id":3,"shop":"b","cents":1000`},
			{"refunds", "05 09:17", `"payment":4,"reason":"refund stored"`},
		},
		results: map[string][]string{
			"hourly":   {`"n":1,"shops":1,"total":1,"mean":1,"low":1,"high":1`},
			"hopping":  {`"window_start":"2020-01-01T08:00:00Z","total":1`, `"window_start":"2020-01-01T09:00:00Z","total":1`},
			"sessions": {`"window_start":"2020-01-01T09:00:00Z","total":1`},
			"totals":   {`"total":1011`},
			"named":    {`"id":2,"name":"owner"`, `"id":3,"name":"owner"`},
			"priced":   {`"id":2,"tier":2`, `"id":3,"tier":2`},
			"alerts":   {`"id":2`},
			"cheap":    {`"tier":3`},
			"recent":   {`"id":2`, `"id":3`},
		},
	},
	{ // The payment enters the stored windows, merges the sessions, needs a superseded plan, and is too near to the last alert.
		inputs: []queryInput{
			{"payments", "05 09:08", `"id":4,"shop":"a","cents":100`},
			{"refunds", "05 09:20", `"payment":2,"reason":"payment stored"`},
		},
		results: map[string][]string{
			"totals":   {`"total":1111`},
			"refunded": {`"id":2,"reason":"payment stored"`, `"id":4,"reason":"refund stored"`},
			"named":    {`"id":4,"name":"owner"`},
			"priced":   {`"id":4,"tier":2`},
			"recent":   {`"id":4`},
		},
	},
	{ // The next day closes the windows and the join. Each query writes something, which comes after any repeated result.
		inputs: []queryInput{
			{"plans", "06 10:00", `"tier":4`},
			{"payments", "06 09:00", `"id":5,"shop":"a","cents":10000`},
			{"refunds", "06 09:01", `"payment":5,"reason":"both new"`},
		},
		results: map[string][]string{
			"hourly":   {`"n":3,"shops":2,"total":1110,"mean":370,"low":10,"high":1000`},
			"hopping":  {`"window_start":"2020-01-05T08:00:00Z","total":1110`, `"window_start":"2020-01-05T09:00:00Z","total":1110`},
			"sessions": {`"window_start":"2020-01-05T09:00:00Z","total":1110`},
			"totals":   {`"total":11111`},
			"refunded": {`"id":3,"reason":null`, `"id":5,"reason":"both new"`},
			"named":    {`"id":5,"name":"owner"`},
			"priced":   {`"id":5,"tier":3`},
			"alerts":   {`"id":5`},
			"cheap":    {}, // the query writes a tombstone only for a row that it remembers
			"recent":   {`"id":5`},
		},
	},
}
