package election

import (
	"encoding/json"
	"net/http"
	"testing"
)

func TestOnlyADrainKeepsARunnerFromCampaigning(t *testing.T) {
	table := fromJSON[struct {
		Elections map[string]json.RawMessage
		Cases     map[string]struct {
			Steps []string
			State string
		}
	}](vectors("drains.json"))
	names := map[drain]string{noDrain: "none", drainSuspected: "suspected", drainConfirmed: "confirmed"}
	for title, row := range nonEmpty(t, table.Cases) {
		state := noDrain
		for _, step := range row.Steps {
			switch election := table.Elections[step]; {
			case election != nil:
				state = state.afterRead(must(decode(http.MethodGet, "", http.StatusOK, election)), "a", 7)
			case step == "renewed":
				state = noDrain
			default:
				state = state.afterRejection(step)
			}
		}
		if names[state] != row.State {
			t.Errorf("%s: got %s, want %s", title, names[state], row.State)
		}
	}
}
