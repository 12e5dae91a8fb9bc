package auditlog

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/api"
)

// auditText returns the content of a file.
func auditText(t *testing.T, fs vfs.FS, name string) string {
	t.Helper()
	text, err := vfs.ReadFile(fs, name, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestAuditLogCountsWhatItDrops(t *testing.T) {
	fs := vfs.NewMemory()
	if err := fs.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	log := newAuditLog(fs, "/data", 1<<20, slog.New(slog.DiscardHandler))
	for i := range maxAuditQueue + 7 { // nothing reads the queue yet, so a call that blocked would never return
		log.Add(api.AuditEvent{Type: api.AuditChange, Subject: fmt.Sprint(i)})
	}
	go log.run()
	log.Close()
	text := auditText(t, fs, "/data/audit.log")
	if lines := strings.Count(text, "\n"); lines != maxAuditQueue+1 || !strings.Contains(text, "7 entries were dropped") {
		t.Errorf("got %d lines, ending with %s", lines, text[strings.LastIndex(strings.TrimSpace(text), "\n"):])
	}
}

func TestAuditLogCountsRepeatedRefusals(t *testing.T) {
	fs := vfs.NewMemory()
	if err := fs.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	log := newAuditLog(fs, "/data", 1<<20, slog.New(slog.DiscardHandler))
	for range 100 {
		log.Add(api.AuditEvent{Type: api.AuditAuthorization, Subject: "Topic/words"})
	}
	go log.run()
	log.Close()
	if text := auditText(t, fs, "/data/audit.log"); strings.Count(text, "\n") != 2 || !strings.Contains(text, `"times":99`) {
		t.Error(text)
	}
}

func TestAuditLogRotates(t *testing.T) {
	fs := vfs.NewMemory()
	if err := fs.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	const maxBytes = 1000
	for start := range 2 { // the second log appends to the first one's file
		log := newAuditLog(fs, "/data", maxBytes, slog.New(slog.DiscardHandler))
		go log.run()
		for i := range 50 {
			log.Add(api.AuditEvent{Type: api.AuditChange, Subject: fmt.Sprintf("event %d", 50*start+i)})
		}
		log.Close()
	}
	all := ""
	for i := auditFiles - 1; i >= 0; i-- {
		name := "/data/audit.log"
		if i > 0 {
			name += fmt.Sprint(".", i)
		}
		text := auditText(t, fs, name)
		if len(text) > maxBytes {
			t.Errorf("%s is %d bytes", name, len(text))
		}
		all += text
	}
	if _, err := fs.Size(fmt.Sprint("/data/audit.log.", auditFiles)); !errors.Is(err, vfs.ErrNotExist) {
		t.Errorf("there are too many files: %v", err)
	}
	first := 100 - strings.Count(all, "\n")
	for i := first; i < 100; i++ {
		if !strings.Contains(all, fmt.Sprintf(`"event %d"`, i)) {
			t.Errorf("event %d is missing", i)
		}
	}
}

func TestAuditLogSummarizesRecurringChanges(t *testing.T) {
	fs := vfs.NewMemory()
	log := newAuditLog(fs, "", 1<<20, slog.New(slog.DiscardHandler))
	for i := range 100 {
		log.Add(api.AuditEvent{Type: api.AuditChange, Recurs: "Group/g", Change: map[string]int{"Offset": i}})
	}
	go log.run()
	log.Close()
	if text := auditText(t, fs, "audit.log"); strings.Count(text, "\n") != maxRecurring+1 || !strings.HasSuffix(text, `{"Offset":99},"times":90}}`+"\n") {
		t.Error(text)
	}
}

// Some programs commit under a new group id for each query.
func TestCommitsToManyGroupsDoNotFloodTheAuditLog(t *testing.T) {
	fs := vfs.NewMemory()
	log := newAuditLog(fs, "", 1<<30, slog.New(slog.DiscardHandler))
	for i := range 3 * maxAuditRefusals {
		log.handle(queued{AuditEvent: api.AuditEvent{Type: api.AuditChange, Principal: "User:app", Recurs: fmt.Sprint("Group/", i)}})
		log.handle(queued{AuditEvent: api.AuditEvent{Type: api.AuditAuthorization, Subject: fmt.Sprint("Topic/", i/maxAuditRefusals)}})
	}
	log.handle(queued{AuditEvent: api.AuditEvent{Type: api.AuditChange, Principal: "User:operator", Recurs: "Group/other"}})
	text := auditText(t, fs, "audit.log")
	if lines := strings.Count(text, "\n"); lines != maxAuditRefusals+maxRecurring+3+1 || !strings.Contains(text, "User:operator") {
		t.Errorf("got %d lines", lines)
	}
}
