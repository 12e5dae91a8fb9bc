package mysql

import (
	"testing"

	"github.com/go-mysql-org/go-mysql/mysql"
)

func TestTaggedGTIDsInPositions(t *testing.T) {
	const a, b = "3e11fa47-71ca-11e1-9e33-c80aa9429562", "aaaaaaaa-71ca-11e1-9e33-c80aa9429562"
	const want = a + ":1-5:7:_y:4:x:1-2," + b + ":x:9"
	const ofServer, ofFormat9 = a + ":1-5:7:x:1-2:_y:4,\n" + b + ":X:9", a + ":1-5:7," + a + ":_y:4," + a + ":x:1-2," + b + ":x:9"
	for _, text := range []string{ofServer, ofFormat9} {
		if set, err := mysql.ParseMysqlGTIDSet(text); err != nil || set.String() != want {
			t.Fatalf("got %v, %v; want %s", set, err, want)
		}
	}
	for _, gtids := range []string{want, a + ":1-5," + b + ":3", "0-7-12"} {
		position := place{file: "log.1", gtids: gtids}.position()
		if got := placeOf(position).gtids; got != gtids || (position["gtids"] == nil) != (gtids == want) {
			t.Errorf("%s became %v, and then %s", gtids, position, got)
		}
	}
	if got := placeOf(map[string]any{"file": "log.1", "gtids": want}).gtids; got != "" {
		t.Errorf("got %s from a set that an earlier release may not have advanced", got)
	}
}
