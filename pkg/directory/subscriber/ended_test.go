package subscriber

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/wire"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestEndedReturnsOnlyWhatAHostConfirms(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		var asked, want []volume.Access
		for id := range volume.PublicationID(2*wire.MaxAccesses + 1) {
			asked = append(asked, volume.Access{VolumeID: "tank/v", Node: "n1", Publication: id})
			if id%3 == 0 {
				want = append(want, asked[id])
			}
		}
		a := s.start("a").says(directory.Online)
		if got := Ended(t.Context(), s.Options, asked); len(got) > 0 {
			t.Errorf("hosts that are down or lack the method report %v", got)
		}
		a.HasEnded = func(_ context.Context, access volume.Access) (bool, error) {
			if access.Publication%3 == 1 {
				return true, errors.New("the volume cannot be read")
			}
			return access.Publication%3 == 0, nil
		}
		if got := Ended(t.Context(), s.Options, asked); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		if answer := Query(t.Context(), s.Options)[0]; !answer.KnowsPublicationIDs {
			t.Errorf("the host does not show its version: %+v", answer)
		}
	})
}
