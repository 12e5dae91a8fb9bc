package daemon

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

func TestStartupPagesAreReleased(t *testing.T) {
	mapped := func() int {
		status, err := os.ReadFile("/proc/self/status")
		if err != nil {
			t.Fatal(err)
		}
		match := regexp.MustCompile(`RssFile:\s+(\d+) kB`).FindSubmatch(status)
		if match == nil {
			t.Fatalf("no RssFile in %s", status)
		}
		kB, _ := strconv.Atoi(string(match[1]))
		return kB
	}
	before := mapped()
	releaseStartup()
	if after := mapped(); after > before*3/4 {
		t.Errorf("%d kB of the executable were in memory before, %d kB after", before, after)
	}
}
