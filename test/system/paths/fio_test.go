//go:build vm

package paths

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/lab"
)

// verifyingFio writes slowly, and reads each block back. Its range on a raw disk lies behind the records.
const verifyingFio = "/mnt/fio/fio --output-format=json --output=/run/fio.json --thread --disk_util=0 --clocksource=clock_gettime" +
	" --rw=randwrite --bs=16k --offset=64m --size=128m --direct=1 --rate_iops=1 --time_based --runtime=6h" +
	" --verify=crc32c --verify_backlog=4 --verify_fatal=1 --verify_state_save=0"

// underFio runs an event while fio uses the volumes, and returns the longest request of each.
func (l *links) underFio(volumes []lab.UsedVolume, event func()) map[string]time.Duration {
	l.T.Helper()
	command := verifyingFio
	for _, v := range volumes {
		command += fmt.Sprintf(" --name=%s --filename=%s", v.Name, strings.Replace(v.Path, "/log", "/fio", 1))
	}
	l.Node.Start("bash", "-c", "echo $$ >/run/fio.pid; exec "+command)
	l.Soon(l.Node, fmt.Sprintf("[ $(find /proc/$(</run/fio.pid)/fd -lname '/mnt/*/target*' | wc -l) = %d ]", len(volumes)))
	event()
	// fio writes its notes before the report.
	out := l.Node.Sh("pid=$(</run/fio.pid); kill -INT $pid; tail --pid $pid -s 0.2 -f /dev/null; sed -n '/^{/,$p' /run/fio.json")
	type requests struct {
		Count   int                         `json:"total_ios"`
		Latency struct{ Max time.Duration } `json:"lat_ns"`
	}
	var report struct {
		Jobs []struct {
			JobName     string
			Error       int
			Read, Write requests
		}
	}
	if err := json.Unmarshal([]byte(out), &report); err != nil || len(report.Jobs) != len(volumes) {
		l.T.Fatalf("cannot parse the report of fio: %v\n%s", err, out)
	}
	longest := map[string]time.Duration{}
	for _, job := range report.Jobs {
		longest[job.JobName] = max(job.Read.Latency.Max, job.Write.Latency.Max)
		l.T.Logf("%s: fio has verified %d of %d blocks, and waited at most %.1f s", job.JobName, job.Read.Count, job.Write.Count, longest[job.JobName].Seconds())
		if job.Error != 0 || job.Read.Count == 0 {
			l.T.Errorf("%s: fio has ended with errno %d after %d reads", job.JobName, job.Error, job.Read.Count)
		}
	}
	return longest
}
