package main

import (
	"io"
	"testing"
)

func newTestProgram() *clientProgram {
	h := newHistory()
	return newClientProgram("test", h, &errorCounts{now: h.now}, func() {})
}

func TestClientProgramEventsAreAddedToHistory(t *testing.T) {
	p := newTestProgram()
	for _, e := range []event{
		{"send", "producer-9", []byte(`{"value":{"producer":9,"partition":1,"n":0},"outcome":"pending","offset":-1,"start":5}`)},
		{"send", "producer-9", []byte(`{"value":{"producer":9,"partition":1,"n":0},"outcome":"acknowledged","offset":0,"start":5,"end":9}`)},
		{"send", "producer-9", []byte(`{"value":{"producer":9,"partition":1,"n":1},"outcome":"pending","offset":-1,"start":6}`)},
		{"consumer", "m", []byte(`{"group":"g"}`)},
		{"assigned", "m", []byte(`{"partition":1,"at":10}`)},
		{"read", "m", []byte(`{"partition":1,"offset":0,"value":{"producer":9,"partition":1,"n":0},"at":11}`)},
		{"commit", "m", []byte(`{"group":"g","member":"m","partition":1,"offset":1,"acked":false,"start":12,"end":0}`)},
		{"commit", "m", []byte(`{"group":"g","member":"m","partition":1,"offset":1,"acked":true,"start":12,"end":13}`)},
		{"revoked", "m", []byte(`{"partition":1,"at":14,"lost":true}`)},
	} {
		if err := p.handle(e); err != nil {
			t.Fatalf("%s: %v", e.Kind, err)
		}
	}
	h := p.history
	h.Log[1], h.Committed["g"] = []entry{{0, value{9, 1, 0}}}, map[int32]int64{1: 1}
	if found := check(h); len(found) != 0 {
		t.Fatal(found)
	}
	if len(h.Sends) != 2 || h.Sends[0].Outcome != acked || h.Sends[1].Outcome != pending {
		t.Errorf("got sends %v", h.Sends)
	}
	if r := h.Consumers[0].Reads[0]; !r.First || r.Assigned != 10 {
		t.Errorf("got first read %v", r)
	}
	if !h.Commits[0].Acked || len(h.Commits) != 1 {
		t.Errorf("got commits %v", h.Commits)
	}
	if a := h.Assignments[0]; a.From != 10 || a.To != 14 || !a.Lost {
		t.Errorf("got assignment %v", a)
	}
}

func TestInvalidEventsAreErrors(t *testing.T) {
	for _, e := range []event{
		{"send", "p", []byte(`{"value":{"producer":9,"partition":1,"n":0},"outcome":"acknowledged","offset":0}`)},
		{"read", "unknown", []byte(`{"partition":1,"offset":0}`)},
		{"assigned", "unknown", []byte(`{"partition":1}`)},
		{"commit", "m", []byte(`{"member":"m","partition":1,"end":4}`)},
		{"unknown", "m", []byte(`{}`)},
		{"error", "m", []byte(`[]`)},
	} {
		if err := newTestProgram().handle(e); err == nil {
			t.Errorf("no error for %s %s", e.Kind, e.Data)
		}
	}
}

func TestBuildClientsRejectsUnknownClient(t *testing.T) {
	if _, err := buildClients("cobol", "clients", t.TempDir(), io.Discard); err == nil {
		t.Error("no error for an unknown client")
	}
	if commands, err := buildClients("none", "clients", t.TempDir(), io.Discard); err != nil || len(commands) != 0 {
		t.Errorf("none: got %v, %v", commands, err)
	}
}
