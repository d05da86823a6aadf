package help

import "time"

// TimeToStopWorkloads is how long both programs wait for the user to stop the workloads.
const TimeToStopWorkloads = time.Hour

// Both programs lead through a replacement, with these texts.
const (
	ReplacementQuestion = "Replace the data? Type yes: "
	ReplacementWaits    = "repeat the command to finish the replacement, or add --cancel to remove a copy that is still waiting"
)

// Replaced reports the result for one claim. former is the UUID of its earlier volume.
func Replaced(claim, former string, wasUndo bool) string {
	if wasUndo { // a plain --undo would count as a repetition
		return "replaced the data of " + claim + "; --undo --from " + former + " brings back the other data from the trash"
	}
	return "replaced the data of " + claim + "; --undo brings back " + former + " from the trash"
}
