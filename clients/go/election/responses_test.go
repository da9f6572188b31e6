package election

import (
	"errors"
	"testing"
)

func TestOnlyTheResponseOfAnAgentCounts(t *testing.T) {
	type row struct {
		Method, Body, Result string
		Status               int
	}
	results := map[string]error{"reply": nil, "ended": ErrLost, "unavailable": ErrUnavailable}
	for _, c := range nonEmpty(t, fromJSON[struct{ Cases []row }](vectors("responses.json")).Cases) {
		r, err := decode(c.Method, "", c.Status, []byte(c.Body))
		if !errors.Is(err, results[c.Result]) || (r.Code != "") != (c.Result == "ended") {
			t.Errorf("%+v: got code %q and error %v", c, r.Code, err)
		}
	}
}
