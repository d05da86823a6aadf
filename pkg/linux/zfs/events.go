package zfs

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// HistoryEvent is the class of the events that mirror a pool's internal history
// (spa_history_log_notify in module/zfs/spa_history.c).
const HistoryEvent = "sysevent.fs.zfs.history_event"

// Event is an entry of the ZFS module's event queue; see zpool-events(8).
type Event struct {
	// ID differs for each event, also after the module has been loaded again.
	ID          string
	Class, Pool string
	// The remaining fields are set only for a HistoryEvent. Operation is a word such as "set" or
	// "destroy". Dataset is "" if the event concerns the whole pool.
	Operation, Dataset, Detail string
}

// Events returns the queued events of all pools, oldest first. The queue keeps only the latest
// events: 512 by default (module parameter zfs_zevent_len_max). Events reads no pool,
// so a suspended pool cannot block it. After UseModule, it starts a process only if the queue has
// changed. The caller must not change the result.
func (c *Client) Events(ctx context.Context) ([]Event, error) {
	if c.module == nil {
		return c.listEvents(ctx)
	}
	load := c.module.loadID()
	if r := c.events.Load(); r != nil && r.load == load && c.module.isLastEvent(r.last) {
		return r.queue, nil
	}
	queue, err := c.listEvents(ctx)
	if len(queue) > 0 {
		c.events.Store(&eventReading{queue: queue, last: queue[len(queue)-1].number(), load: load})
	}
	return queue, err
}

// eventReading is a result of Events.
type eventReading struct {
	queue []Event
	// last is the number of the last event. The numbers start again with each load of the module.
	last, load uint64
}

// number returns the field eid, which ends the ID. It returns 0, which no event has, if that field
// is not a number.
func (e Event) number() uint64 {
	n, _ := strconv.ParseUint(e.ID[strings.LastIndexByte(e.ID, ' ')+1:], 0, 64)
	return n
}

func (c *Client) listEvents(ctx context.Context) ([]Event, error) {
	out, err := c.run.Run(ctx, run.Cmd{Tool: "zpool", Args: []string{"events", "-H", "-v"}})
	if err != nil {
		return nil, err
	}
	return parseEvents(string(out)), nil
}

// parseEvents parses the output of zpool_do_events_next in cmd/zpool/zpool_main.c. Each event ends
// with the field eid.
//
// The result has no gap. Where zpool reports dropped events, or an event is incomplete, parseEvents
// omits all earlier events.
func parseEvents(text string) []Event {
	var list []Event
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "dropped ") {
			list = nil
		}
		// The fields of embedded lists are indented further, so their names do not match.
		line, isField := strings.CutPrefix(line, "        ")
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " = ")
		if !isField || !slices.Contains(eventFields, name) {
			continue
		}
		_, repeated := fields[name]
		if repeated || name == "eid" && fields["class"] == "" {
			// A property value with line breaks has imitated a field.
			list, fields = nil, map[string]string{}
			continue
		}
		fields[name] = strings.TrimSuffix(strings.TrimPrefix(value, `"`), `"`)
		if name == "eid" {
			list = append(list, Event{
				ID: fields["time"] + fields["eid"], Class: fields["class"], Pool: fields["pool"],
				Operation: fields["history_internal_name"], Dataset: fields["history_dsname"], Detail: fields["history_internal_str"],
			})
			fields = map[string]string{}
		}
	}
	return list
}

var eventFields = []string{"class", "pool", "history_dsname", "history_internal_str", "history_internal_name", "time", "eid"}
