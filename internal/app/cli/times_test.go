package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestSlipsInTimesChangeNothing(t *testing.T) {
	n := startBackedUp(t)
	sh := newShell(t)
	sh.set("GREGOR_BOOTSTRAP", n.Daemon.Addresses()[0].String())
	now := time.Now()
	sh.must(fmt.Sprintf(`{"value":"old","timestamp":%d}{"value":"new"}`, now.Add(-72*time.Hour).UnixMilli()), "produce", "jobs", "--json")
	n.command("group reset g --topic jobs --to 1 --create", 0)

	ms := fmt.Sprintf("use %d", 1000*now.Unix())
	nextYear := now.AddDate(1, 0, 0).Format("@2006-01-02")
	for _, slip := range []struct {
		time, remedy string
		mayBeRead    bool
	}{
		{time: fmt.Sprintf("@%d", now.Unix()), remedy: ms},
		{time: fmt.Sprintf("@%d000000", now.Unix()), remedy: ms},
		{time: fmt.Sprintf("@%d000000000", now.Unix()), remedy: ms},
		{time: "@+1h", remedy: "use -1h"},
		{time: nextYear, remedy: "use latest", mayBeRead: true},
	} {
		for _, line := range []string{"topic trim jobs --before ", "group reset g --to ", "streams reset g --yes --to "} {
			n.command(line+slip.time, 2, slip.remedy)
		}
		n.Want("DELETE /v1/topics/jobs/records?before="+slip.time, "", "400", slip.remedy)
		n.Want("POST /v1/groups/g/offsets", `{"topic":"jobs","to":"`+slip.time+`"}`, "400", slip.remedy)
		if slip.mayBeRead {
			continue
		}
		for _, line := range []string{"consume jobs -e --offset ", "consume jobs --until "} {
			n.command(line+slip.time, 2, slip.remedy)
		}
		n.Want("GET /v1/topics/jobs/records?until=end&from="+slip.time, "", "400", slip.remedy)
		if r := sh.run("", "restore", "--from", "file://"+n.bucket, "--data-dir", t.TempDir(), "--time", slip.time); !strings.Contains(r.stderr, slip.remedy) {
			t.Errorf("restore --time %s: %s", slip.time, r.text())
		}
	}
	n.command("topic trim jobs --before @-6m", 1, "for months, use @-183d; for minutes, use @-6min")
	n.Want("DELETE /v1/topics/jobs/records?before=@-6m", "", "400", "@-183d")
	n.command("consume jobs -e --offset @0", 0, "old new")
	n.command("group reset g --to +0 --dry-run", 0, "jobs 0 1 1 +0")

	n.command("topic trim jobs --before @-6min", 0)
	n.command("topic trim jobs --before @-6m", 0) // as a job does that runs regularly
	n.command("topic trim jobs --before @0", 0)
	if got := sh.must("", "consume", "jobs", "-e"); got != "new\n" {
		t.Errorf("the topic has %q", got)
	}
}

func TestMinutesDoNotShortenTheBackupInPlaceOfMonths(t *testing.T) {
	n := startBackedUp(t)
	n.command("backup start --retention 6m", 2, "now kept for 7 days", "for months, use 183d; for minutes, use 6min")
	n.command("backup status", 0, "retention 7 days")
	n.command("backup start --retention 6min", 0, "retention 6 min")
	n.command("backup start --retention 6m", 0, "warning: --retention 6m counts minutes")
}

func TestProduceRefusesTimesThatLoseTheRecord(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "jobs", "-p", "1", "-c", "timed.delivery.enable=true", "-c", "retention.ms=-1")
	today := time.Now().Format(time.DateOnly)
	for _, c := range []struct {
		stdin, flags string
		status       int
		message      string
	}{
		{"expired", "--expires " + today, 2, "-H expires-at="},
		{`{"value":"seconds","timestamp":1798000000}`, "--json", 1, "use 1798000000000, or add --lenient"},
		{"1798000000,seconds", `-f %T,%v\n`, 1, "use 1798000000000, or add --lenient"},
		{"due", "--delay " + today, 0, "delivered at once"},
		{`{"value":"copy","offset":7,"timestamp":1798000000}`, "--json", 0, ""},
		{`{"value":"json","timestamp":1798000000}`, "--json --lenient", 0, ""},
		{"1798000000,format", `-f %T,%v\n --lenient`, 0, ""},
	} {
		r := sh.run(c.stdin+"\n", strings.Fields("produce jobs "+c.flags)...)
		if r.status != c.status || !strings.Contains(r.stderr, c.message) {
			t.Errorf("%s with %s: %s", c.stdin, c.flags, r.text())
		}
	}
	sh.within(time.Minute, func(r result) bool { return r.stdout == "due\ncopy\njson\nformat\n" }, "consume", "jobs", "-e")
}
