package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/security/auth"
)

func TestRefusalsAreLimited(t *testing.T) {
	f := refusals{max: maxRefusals}
	one := func(i int) refusedOperation {
		return refusedOperation{auth.Anonymous, auth.Read, auth.Group, fmt.Sprint(i)}
	}
	for i := range 2 * maxRefusals {
		f.add(one(i), time.Unix(int64(i), 0))
		f.add(one(0), time.Unix(int64(i), 0))
	}
	f.add(refusedOperation{auth.Anonymous, auth.Read, auth.Group, strings.Repeat("x", maxRefusedName+1)}, time.Now())
	if len(f.all) != maxRefusals {
		t.Errorf("%d refusals were kept", len(f.all))
	}
	if e := f.all[one(0)]; e == nil || e.Value.(*refusalCount).times != 2*maxRefusals+1 {
		t.Errorf("the most recent refusal: %+v", e)
	}
	if f.all[one(1)] != nil || f.forgotten == nil {
		t.Error("an old refusal was not evicted")
	}
}
