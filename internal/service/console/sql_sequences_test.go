package console_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

func TestSequencesRevealNothingMasked(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{"console.mask": "cards:value.pin,cards:value.codes,cards:value.holders.pin,cards:headers.token"})
	const card = `{"id":1,"pin":"s3cr3t","codes":["s3cr3t"],"holders":[{"name":"ann","pin":"s3cr3t"}]}`
	fillWith(b, "cards", card, card)
	b.Want("POST /v1/topics/cards/records", `{"headers":[{"key":"token","value":"s3cr3t"}],"value":{"text":"{\"id\":1}"}}`, "200 ")
	match := func(measure, condition string) string {
		return "SELECT * FROM cards MATCH_RECOGNIZE (ORDER BY _timestamp MEASURES " + measure + " AS x " +
			"PATTERN (a) WITHIN INTERVAL '1' HOUR DEFINE a AS " + condition + ")"
	}
	for _, query := range []string{
		"SELECT code FROM cards, UNNEST(codes) AS code",
		"SELECT h.pin FROM cards, UNNEST(holders) AS h",
		"SELECT h.* FROM cards, UNNEST(holders) AS h",
		"SELECT holder FROM cards, UNNEST(holders) AS h (holder)",
		"SELECT h.value FROM cards, UNNEST(_headers) AS h",
		"SELECT LAG(pin) OVER (ORDER BY _timestamp) AS x FROM cards",
		"SELECT LAG(holders) OVER (ORDER BY _timestamp) AS x FROM cards",
		"SELECT LAG('', 1, pin) OVER (ORDER BY _timestamp) AS x FROM cards",
		"SELECT MAX(pin) OVER (ORDER BY _timestamp) AS x FROM cards",
		match("a.pin", "TRUE"),
		match("FIRST(a.holders)", "TRUE"),
		match("PREV(pin)", "TRUE"),
		match("MAX(a.pin)", "TRUE"),
		match("a._value", "TRUE"),
	} {
		if a := ask(b, query); strings.Contains(a.raw, hidden) {
			t.Errorf("%s: %s", query, a.raw)
		}
		change(b, "CREATE TABLE x AS "+query, "400 ", "masked")
	}
	// A condition must not confirm a guess.
	for _, query := range []string{
		"SELECT 'guessed' AS x FROM cards, UNNEST(holders) AS h WHERE h.pin LIKE 's3%'",
		"SELECT 'guessed' AS x FROM cards QUALIFY LAG(pin) OVER (ORDER BY _timestamp) LIKE 's3%'",
		match("'guessed'", "pin LIKE 's3%'"),
	} {
		if a := ask(b, query); strings.Contains(a.table(), "guessed") {
			t.Errorf("%s: %s", query, a.raw)
		}
		change(b, "CREATE TABLE x AS "+query, "400 ", "masked")
	}
	if a := ask(b, match("a.id", "TRUE")); a.table() != "1;1;1" {
		t.Errorf("a measure of a field without a mask: %s", a.raw)
	}
}
