package subscriber

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/directory/wire"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// endedTimeout leaves a busy host the time to read wire.MaxAccesses volumes. A silent host fails much earlier.
const endedTimeout = time.Minute

// Ended returns the accesses that any of the servers reports as ended. It logs a server that does not answer only at
// debug level, because the subscription reports that already.
func Ended(ctx context.Context, o Options, accesses []volume.Access) []volume.Access {
	ctx, cancel := context.WithTimeout(ctx, endedTimeout)
	defer cancel()
	answers := make([][]volume.Access, len(o.Servers))
	var group sync.WaitGroup
	for i, server := range o.Servers {
		group.Go(func() {
			err := o.connect(server, func(conn *grpc.ClientConn) error {
				for part := range slices.Chunk(accesses, wire.MaxAccesses) {
					ended, err := askEnded(ctx, conn, part)
					if err != nil {
						return err
					}
					answers[i] = append(answers[i], ended...)
				}
				return nil
			})
			if err != nil {
				o.Log.WithError(err).Debug("cannot read which publications have ended")
			}
		})
	}
	group.Wait()
	return slices.Concat(answers...)
}

func askEnded(ctx context.Context, conn *grpc.ClientConn, accesses []volume.Access) (ended []volume.Access, err error) {
	request, err := json.Marshal(accesses)
	if err != nil {
		return nil, err
	}
	var response wrapperspb.BytesValue
	if err := conn.Invoke(ctx, "/"+wire.StatusService+"/"+wire.EndedMethod, wrapperspb.Bytes(request), &response); err != nil {
		return nil, err
	}
	err = json.Unmarshal(response.GetValue(), &ended)
	return ended, err
}
