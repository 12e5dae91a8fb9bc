package console_test

import (
	"net/url"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestTypedRangesBecomePositions(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	for _, c := range [][3]string{
		{"", "", `{"from":"","until":""}`},
		{"1,200", "end", `{"from":"1200","until":"end"}`},
		{"17 Dec 2026, 06:45:01.250", "2026-12-17T07:00Z", `{"from":"@2026-12-17T05:45:01.25Z","until":"@2026-12-17T07:00:00Z"}`},
		{"1706702400000", "now", `"from":"@2024-01-31T12:00:00Z","until":"@20`},
		{"2027-02-31", "", "no such day"},
		{"", "soon", `"field":"until"`},
		{"@12", "", "milliseconds since 1970"},
		{"-99999d", "", "between the years"},
		{"now", "-1h", "before it starts"},
		{"20", "10", "before it starts at offset 20"},
	} {
		b.Want("GET /v1/range?"+url.Values{"from": {c[0]}, "until": {c[1]}, "zone": {"Europe/Berlin"}}.Encode(), "", c[2])
	}
	b.Want("GET /v1/range?zone=Mars/Olympus", "", "400", "unknown time zone")
}

func TestConfigsTakeUnits(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Want("POST /v1/topics", `{"name":"t","config":{"retention.ms":"3 Days"}}`, "200", "-c retention.ms=259200000")
	b.Want("PATCH /v1/topics/t/config", `{"config":{"retention.ms":"for ever","retention.bytes":"500 MB"}}`,
		"200", "-c retention.bytes=500000000 -c retention.ms=-1")
	b.Want("PATCH /v1/topics/t/config", `{"config":{"retention.ms":"3 moons"}}`, "400", "3 moons")
}
