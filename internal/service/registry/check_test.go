package registry

import (
	"context"
	"testing"
	"time"
)

// TestCanceledTypeNameLookupIsNotCached looks up a type name after the registry is closed, so the lookup is canceled.
// The checker must not conclude that the type has no name.
func TestCanceledTypeNameLookupIsNotCached(t *testing.T) {
	g := New(Options{})
	g.Close()
	v := &version{Subject: "com.Key"}
	g.checker.learn([]*version{v})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for learning := true; learning && ctx.Err() == nil; {
		g.checker.mu.Lock()
		learning = g.checker.learning
		g.checker.mu.Unlock()
	}
	if name, known := g.checker.name(v.guid); known {
		t.Errorf("the name is %q", name)
	}
}
