package host

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/server"
)

func TestShortageNamesItsHolders(t *testing.T) {
	shortage := &server.Shortage{At: time.Now(), Holders: []server.Holder{
		{ClientID: "meter\x1b[2J", User: "site-7", Purpose: "slow uploads", Address: "192.0.2.1", Connections: 45, Bytes: 45 << 20},
	}}
	const want = `client "meter\x1b[2J" of user "site-7" (47 MB, mostly for slow uploads, on 45 connections, such as from 192.0.2.1)`
	if problem, ok := requestMemoryProblem(new(server.Stats), shortage); !ok || !strings.Contains(problem.Cause, want) {
		t.Errorf("got %+v", problem)
	}
	shortage.At = shortage.At.Add(-2 * shortageLifetime)
	if problem, ok := requestMemoryProblem(new(server.Stats), shortage); ok {
		t.Errorf("an old shortage is reported: %+v", problem)
	}
}
