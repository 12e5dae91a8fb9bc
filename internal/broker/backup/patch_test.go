package backup

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

func TestPatchesGiveTheDocumentBackAndStaySmall(t *testing.T) {
	random, h := rand.New(rand.NewPCG(1, 1)), bucket.Home{Store: bucket.NewMemory(), Cluster: "c"}
	text := func(size int) (data []byte) {
		for range size {
			data = append(data, byte(random.Uint32()))
		}
		return data
	}
	const steps = 200
	document, b, stored := slices.Concat(text(50_000), bytes.Repeat(text(300), 100)), base{}, int64(0)
	for n := range Number(steps) {
		at := random.IntN(len(document) - 20)
		document = slices.Concat(document[:at], text(random.IntN(20)), document[at+random.IntN(20):])
		s := Step{Number: n + 1}
		patch, next, err := s.patch(h, stateKind, b, []*section{{data: document}})
		if b = next; err == nil {
			err = s.write(h, "patch", patchFormat, patch)
		}
		got, _, reading := readPatched(h, "patch", stateKind)
		if stored += s.Bytes; err != nil || reading != nil || !bytes.Equal(got, document) {
			t.Fatalf("step %d: %v, %v", n, err, reading)
		}
	}
	if bases := len(h.Store.(*bucket.Memory).Names("c/" + metadataDir)); bases < 2 || stored > steps*50_000/5 {
		t.Errorf("%d bases and %d bytes", bases, stored)
	}
}

func FuzzApplyPatch(f *testing.F) {
	f.Add([]byte("base"), encodePatch(1, []part{{[]byte("new"), 1, 3}}))
	f.Add([]byte("base"), encodePatch(1, []part{{nil, 3, 3}}))
	f.Add([]byte{}, []byte{0xff})
	f.Fuzz(func(t *testing.T, base, patch []byte) {
		_, applying := applyPatch(base, patch)
		_, splitting := unflatten(patch)
		for _, err := range []error{applying, splitting} {
			if err != nil && !bucket.IsPermanent(err) {
				t.Error(err)
			}
		}
	})
}
