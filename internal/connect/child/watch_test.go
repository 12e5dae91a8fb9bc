package child

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

const childArgument = "serve-as-child"

// TestMain also serves as the child, whose jobs report its process id and then wait.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != childArgument {
		m.Run()
		return
	}
	link, err := Parent()
	if err != nil {
		panic(err)
	}
	link.Serve(func(_ context.Context, conn net.Conn) {
		fmt.Fprintln(conn, os.Getpid())
		_, _ = conn.Read(make([]byte, 1))
	})
}

func TestJobOfAFrozenProcessRestartsInAnother(t *testing.T) {
	pool := NewPool(Options{Args: []string{childArgument}, Logger: slog.New(slog.DiscardHandler)})
	pool.probeTime = 50 * time.Millisecond
	defer pool.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	frozen, other := 0, 0
	err := pool.Run(ctx, Job{Connector: "c", Talk: func(ctx context.Context, conn net.Conn) bool {
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if frozen != 0 {
			_, err := fmt.Fscanln(conn, &other)
			return err == nil
		}
		if _, err := fmt.Fscanln(conn, &frozen); err != nil {
			return false
		}
		if err := syscall.Kill(frozen, syscall.SIGSTOP); err != nil {
			t.Error(err)
		}
		_, _ = conn.Read(make([]byte, 1)) // until the process dies
		return false
	}})
	if err != nil || other == 0 || other == frozen {
		t.Fatalf("after process %d froze, the job ran in process %d: %v", frozen, other, err)
	}
}
