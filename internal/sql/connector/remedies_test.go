package connector_test

// testdata/remedies.txt is a file of cases with one more step, "remedies". Each line of its body has three parts:
//
//	SELECT «x ILIKE 'AB'» FROM t ⇒ write «LOWER(x) LIKE '…⟨ab⟩'» ⇒ true
//
// The script must fail or warn, with the second part in its message. Then each «part» of the message replaces the one of the script, as it
// is printed. That script must give the rows, without an error or a warning. Text in ⟨⟩ is what the user adds, also in the place of "…".
// A script may create the query OUT, and then the rows are its results. A line that begins with ⇒ continues the one before.

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/sql/tables"
)

var (
	replacedPart = regexp.MustCompile(`«[^»]*»`)
	usersPart    = regexp.MustCompile(`⟨[^⟩]*⟩`)
	jsonSyntax   = regexp.MustCompile(`"(?:[^"\\]|\\.)*":|["{}]`)
	printedMarks = strings.NewReplacer("«", "", "»", "")
	typedMarks   = strings.NewReplacer("«", "", "»", "", "…⟨", "", "⟨", "", "⟩", "")
)

func TestEachRemedyIsRun(t *testing.T) {
	t.Parallel()
	const file = "testdata/remedies.txt"
	cases, err := readCases(file)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var messages []string
	finished := 0
	t.Cleanup(func() {
		if finished == len(cases) { // unless -run has chosen some
			checkAllRemediesAreRun(t, messages)
		}
	})
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := &caseRun{site: newSite(t), file: file, schemas: map[string]registered{}, written: map[string]int64{},
				clock: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
			printed := r.runWithRemedies(c.steps)
			mu.Lock()
			defer mu.Unlock()
			messages, finished = append(messages, printed...), finished+1
		})
	}
}

// runWithRemedies returns the messages whose remedies it has followed.
func (r *caseRun) runWithRemedies(steps []step) (messages []string) {
	for {
		i := slices.IndexFunc(steps, func(s step) bool { return s.verb == "remedies" })
		if i < 0 {
			r.runSteps(steps)
			return messages
		}
		r.runSteps(steps[:i])
		var checks []func() // the queries run at the same time
		for line := range strings.SplitSeq(strings.ReplaceAll(steps[i].text(), "\n⇒", " ⇒"), "\n") {
			message, check := r.follow(steps[i], line, fmt.Sprint("out", len(messages)))
			messages, checks = append(messages, message), append(checks, check)
		}
		for _, check := range checks {
			check()
		}
		steps = steps[i+1:]
	}
}

// follow provokes a message, and runs the script with its remedy. The check waits for the rows.
func (r *caseRun) follow(s step, line, query string) (message string, check func()) {
	parts := strings.Split(regexp.MustCompile(`\bOUT\b`).ReplaceAllString(line, query), " ⇒ ")
	if len(parts) != 3 || strings.Count(parts[0], "«") != strings.Count(parts[1], "«") {
		r.Fatalf("%s: a remedy needs three parts, and as many « in the first as in the second: %s", r.file, line)
	}
	script, remedy, rows := parts[0], parts[1], strings.Split(parts[2], "; ")
	printed := strings.TrimSpace(printedMarks.Replace(usersPart.ReplaceAllString(remedy, "")))
	observe := r.attemptScript(typedMarks.Replace(script), query)
	r.await(s, script, func() (bool, error) {
		o := observe()
		if message = fmt.Sprint(o.err, o.warnings); !strings.Contains(message, printed) {
			return o.isRunning, fmt.Errorf("%s lacks %q", message, printed)
		}
		return false, nil
	})
	replacements := replacedPart.FindAllString(remedy, -1)
	script = typedMarks.Replace(replacedPart.ReplaceAllStringFunc(script, func(string) (next string) {
		next, replacements = replacements[0], replacements[1:]
		return next
	}))
	observe = r.attemptScript(script, query)
	hasRows := func() (bool, error) {
		o := observe()
		for i, row := range o.rows {
			o.rows[i] = jsonSyntax.ReplaceAllString(row, "")
		}
		if o.isBehind {
			return true, errors.New("the query has not read all its input")
		}
		mayChange := strings.Contains(script, query) // a query that has failed starts again in the background
		return mayChange, o.difference(map[string][]string{"rows": rows})
	}
	return message, func() { r.await(s, script, hasRows) }
}

// attemptScript runs a script, and observes the query if it starts that.
func (r *caseRun) attemptScript(script, query string) func() observation {
	started := r.try(script)
	return func() observation {
		if started.err != nil || !strings.Contains(script, query) {
			return observation{outcome: started}
		}
		o := r.observe(query)
		o.warnings = append(o.warnings, started.warnings...)
		configs, err := r.cluster.Configs(r.Context(), query)
		r.must(err)
		o.rows = r.values(query, tables.IsCompacted(configs))
		return o
	}
}
