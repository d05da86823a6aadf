package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
)

// workload is a job of fio(1).
type workload struct {
	name, options string
	// counted is true if the benchmark also counts the workload's commands.
	counted bool
}

// commonOptions makes fio behave like an application that gives the kernel no hint about its
// access pattern. fio drops a file from the node's cache before each job.
const commonOptions = "--output-format=json --thread --disk_util=0 --fadvise_hint=0 --fallocate=none --size=32m"

var fill = workload{name: "fill", options: "--filename=data --rw=write --bs=1m --end_fsync=1"}

// workloads has the reads first, because ZFS stores writes in the background. The last option of a
// name wins, so a workload with a fixed amount of work can raise its runtime.
var workloads = []workload{
	{"sequential read, direct, 1 MiB", "--filename=data --rw=read --bs=1m --direct=1", true},
	{"sequential read, buffered", "--filename=data --rw=read --bs=128k", true},
	{"random read, buffered, 4 KiB", "--filename=data --rw=randread --bs=4k", false},
	{"random read, mmap, 500 pages", "--filename=data --rw=randread --bs=4k --ioengine=mmap --number_ios=500 --runtime=60", false},
	{"random read, mmap, first 20 pages", "--filename=data --rw=randread --bs=4k --ioengine=mmap --number_ios=20 --runtime=60", false},
	{"random read and write, direct, 4 to 16 KiB", "--filename=data --rw=randrw --bsrange=4k-16k --direct=1 --ioengine=libaio --iodepth=16", false},
	{"synchronous write, 8 KiB", "--filename=data --rw=write --bs=8k --fdatasync=1", false},
	{"small files, each synced", "--rw=write --bs=4k --size=80k --nrfiles=20 --openfiles=1 --file_service_type=sequential --create_on_open=1 --fsync_on_close=1 --unlink=1", false},
	{"sequential write, direct, 1 MiB", "--filename=data --rw=write --bs=1m --direct=1", true},
	{"sequential write, buffered and synced", "--filename=data --rw=write --bs=128k --io_size=8m --end_fsync=1 --runtime=60", true},
}

// transfer is the result of a job.
type transfer struct {
	Bytes          float64 `json:"io_bytes"`
	BytesPerSecond float64 `json:"bw_bytes"`
}

// fio runs the workloads one after the other, and returns their results in the same order.
func (c column) fio(ctx context.Context, jobs ...workload) ([]transfer, error) {
	argv := append([]string{"/mnt/fio/fio", "--directory=/mnt/" + c.volume}, strings.Fields(commonOptions)...)
	for i, job := range jobs {
		argv = append(argv, fmt.Sprint("--name=job", i), "--stonewall")
		argv = append(argv, strings.Fields(job.options)...)
	}
	out, err := c.guest.output(ctx, argv...)
	if err != nil {
		return nil, err
	}
	return parseFio(out, len(jobs))
}

// parseFio adds up the reads and writes of each job. It rejects a job that moved no data.
func parseFio(out string, jobs int) ([]transfer, error) {
	var report struct {
		Jobs []struct {
			Error       int
			Read, Write transfer
		}
	}
	start := max(0, strings.IndexByte(out, '{')) // fio prints its notes first
	if err := json.Unmarshal([]byte(out[start:]), &report); err != nil {
		return nil, fmt.Errorf("cannot parse the report of fio: %w: %s", err, out)
	}
	if len(report.Jobs) != jobs {
		return nil, fmt.Errorf("fio reports %d of %d jobs", len(report.Jobs), jobs)
	}
	var list []transfer
	for i, job := range report.Jobs {
		sum := transfer{job.Read.Bytes + job.Write.Bytes, job.Read.BytesPerSecond + job.Write.BytesPerSecond}
		if job.Error != 0 || sum.Bytes == 0 || sum.BytesPerSecond == 0 {
			return nil, fmt.Errorf("job %d of fio moved %.0f bytes and ended with errno %d", i, sum.Bytes, job.Error)
		}
		list = append(list, sum)
	}
	return list, nil
}
