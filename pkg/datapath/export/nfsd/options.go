package nfsd

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// options contains the export options that Tarn compares. These are the options that Tarn
// sets itself, plus options that would widen access if someone else added them. The zero
// value matches the defaults of exportfs, except for sync, subtree_check and sec.
type options struct {
	write            bool
	noRootSquash     bool
	allSquash        bool
	anonUID, anonGID string
	async            bool
	subtreeCheck     bool
	// mountpoint is "yes" for the plain "mountpoint" option. For "mountpoint=PATH", it is PATH.
	mountpoint string
	sec        string
	// fsid is the value of the option fsid, or "".
	fsid string
	// extra lists options that Tarn never sets, such as crossmnt, insecure and refer.
	extra string
}

// defaultAnon is the default of anonuid and anongid (exports(5)).
const defaultAnon = "65534"

func optionsFor(s export.Squash, readOnly bool) options {
	o := options{
		write: !readOnly, mountpoint: "yes", sec: "sys",
		anonUID: strconv.FormatUint(uint64(s.AnonUID), 10), anonGID: strconv.FormatUint(uint64(s.AnonGID), 10),
	}
	switch s.Mode {
	case "all":
		o.allSquash = true
	case "root":
	default:
		o.noRootSquash = true
	}
	return o
}

// String formats the options in the syntax of exports(5). It only supports values created by
// optionsFor. The result always includes "mountpoint". If the volume is not mounted, that
// option gives clients ENOENT instead of access to the underlying directory.
func (o options) String() string {
	access, squash := o.words()
	return fmt.Sprintf("%s,sync,no_subtree_check,mountpoint,%ssec=%s,%s,anonuid=%s,anongid=%s", access, o.fsidOption(), o.sec, squash, o.anonUID, o.anonGID)
}

// etabString is like String, but spells the options as exportfs writes them to mountd's table
// (putexportent in support/nfs/exports.c).
func (o options) etabString() string {
	access, squash := o.words()
	return fmt.Sprintf("%[1]s,sync,wdelay,hide,nocrossmnt,secure,%[2]s,no_subtree_check,secure_locks,acl,no_pnfs,%[6]smountpoint,"+
		"anonuid=%[3]s,anongid=%[4]s,sec=%[5]s,%[1]s,secure,%[2]s", access, squash, o.anonUID, o.anonGID, o.sec, o.fsidOption())
}

func (o options) fsidOption() string {
	if o.fsid == "" {
		return ""
	}
	return "fsid=" + o.fsid + ","
}

// withFilesystemID sets the option fsid, unless id is empty. Without the hyphens, exportfs could take the
// ID for a number, which selects another type of file handle (set_version_and_fsid_type in fs/nfsd/nfsfh.c).
func (o options) withFilesystemID(id string) options {
	if volume.ValidUUID(id) {
		o.fsid = strings.Join([]string{id[:8], id[8:12], id[12:16], id[16:20], id[20:]}, "-")
	}
	return o
}

func (o options) words() (access, squash string) {
	word := func(is bool, yes, no string) string {
		if is {
			return yes
		}
		return no
	}
	return word(o.write, "rw", "ro"), word(o.noRootSquash, "no_root_squash", "root_squash") + "," + word(o.allSquash, "all_squash", "no_all_squash")
}

// parseOptions parses options from an export file or from mountd's table. If options
// conflict, the last one wins. Unknown options are ignored, because newer versions of
// exportfs add more.
func parseOptions(s string) options {
	o := options{anonUID: defaultAnon, anonGID: defaultAnon}
	for word := range strings.SplitSeq(s, ",") {
		key, value, _ := strings.Cut(word, "=")
		if key == "fsid" && strings.Contains(value, "-") {
			o.fsid = value
			continue
		}
		switch key {
		case "rw", "ro":
			o.write = key == "rw"
		case "root_squash", "no_root_squash":
			o.noRootSquash = key == "no_root_squash"
		case "all_squash", "no_all_squash":
			o.allSquash = key == "all_squash"
		case "sync", "async":
			o.async = key == "async"
		case "subtree_check", "no_subtree_check":
			o.subtreeCheck = key == "subtree_check"
		case "anonuid":
			o.anonUID = parseAnon(value)
		case "anongid":
			o.anonGID = parseAnon(value)
		case "mountpoint", "mp":
			o.mountpoint = "yes"
			if value != "" {
				o.mountpoint = value
			}
		case "sec":
			o.sec = strings.TrimPrefix(o.sec+":"+value, ":")
		case "crossmnt", "nohide", "insecure", "fsid", "refer", "replicas", "pnfs", "no_acl":
			if !strings.Contains(","+o.extra+",", ","+word+",") {
				o.extra = strings.TrimPrefix(o.extra+","+word, ",")
			}
		}
	}
	return o
}

// parseAnon converts an anonuid or anongid value to unsigned form. mountd's table shows
// these IDs as signed numbers.
func parseAnon(s string) string {
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && n >= -1<<31 && n < 1<<32 {
		return strconv.FormatUint(uint64(uint32(n)), 10)
	}
	return s
}
