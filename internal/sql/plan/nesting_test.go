package plan

import (
	"fmt"
	"strings"
	"testing"
)

func TestNestingIsLimited(t *testing.T) {
	doubling := func(first string) string {
		views := "WITH v0 AS (" + first + ")"
		for i := range 60 {
			views += fmt.Sprintf(", v%d AS (SELECT n FROM v%d UNION ALL SELECT n FROM v%[2]d)", i+1, i)
		}
		return views + " SELECT n FROM v60"
	}
	union := func(part string, parts int) string { return strings.Repeat(part+" UNION ALL ", parts-1) + part }
	for script, want := range map[string]string{
		union("SELECT n FROM t", MaxReads):   "",
		union("SELECT n FROM t", MaxReads+1): "at most 32 tables",
		union("SELECT 1", maxSelects-1):      "",
		union("SELECT 1", maxSelects+1):      "at most 100 SELECTs",
		doubling("SELECT n FROM t"):          "at most 100 SELECTs",
		doubling("SELECT 1 AS n"):            "at most 100 SELECTs",
	} {
		if _, err := bindScript(script); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.80s gives %v, want %q", script, err, want)
		}
	}
}
