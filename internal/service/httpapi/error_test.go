package httpapi_test

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/gregorhq/gregor/internal/service/httpapi"
)

func TestErrorCodeBeginsWithTheStatus(t *testing.T) {
	for code, status := range map[int]int{404: 404, 4221: 422, 40403: 404, 500031: 500, 0: 500, 20001: 500} {
		w := httptest.NewRecorder()
		httpapi.Errorf(code, "no topic %q", "a").Write(w)
		want := fmt.Sprintf(`{"error_code":%d,"message":"no topic \"a\""}`+"\n", code)
		if w.Code != status || w.Body.String() != want || w.Header().Get("Content-Type") != "application/json" {
			t.Errorf("code %d: got %d %v %s, want %d %s", code, w.Code, w.Header(), w.Body, status, want)
		}
	}
}
