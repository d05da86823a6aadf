package input

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func check[T comparable](t *testing.T, parse func(string) (T, bool), accepted map[string]T, refused ...string) {
	t.Helper()
	for text, want := range accepted {
		if got, ok := parse(text); !ok || got != want {
			t.Errorf("%q is %v, %t; want %v", text, got, ok, want)
		}
	}
	for _, text := range append(refused, "", " ") {
		if got, ok := parse(text); ok {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}

func TestValues(t *testing.T) {
	check(t, Bool, map[string]bool{"True": true, " yes\n": true, "OFF": false, "0": false}, "2", "maybe") //nolint:gocritic // the blanks are the input under test
	check(t, Int, map[string]int64{"0100": 100, " +7 ": 7}, "1,000", "1.5", "0x10")                       //nolint:gocritic // the blanks are the input under test
	check(t, Mode, map[string]uint32{"755": 0o755, "0o755": 0o755, "02770": 0o2770}, "493", "17777", "-1", "0o", "u+w")
	check(t, Size, map[string]int64{
		"1": 1, "0100": 100, "1k": 1000, "1G": 1e9, "1gb": 1e9, "1.5Gi": 3 << 29, "1 GiB": 1 << 30, "512mi": 512 << 20,
		"0.1Ki": 103, "1.073741824e+10": 10 << 30, "8191Pi": 8191 << 50,
	}, "Gi", "-1", "1g", "100m", "1.5", "1,5Gi", "0x10", "8192Pi", "9223372036854775808", "1e999999999")
	check(t, Network, map[string]netip.Prefix{"192.0.2.0/24": netip.MustParsePrefix("192.0.2.0/24")}, "192.0.2.10/24", "192.0.2.10")
	check(t, NearestNetwork, map[string]netip.Prefix{
		"192.0.2.10/24": netip.MustParsePrefix("192.0.2.0/24"), "192.0.2.10/255.255.254.0": netip.MustParsePrefix("192.0.2.0/23"), "::1": netip.MustParsePrefix("::1/128"),
	}, "192.0.2.0/33", "192.0.2.0/255.0.255.0", "::/255.0.0.0", "nas/24")
	check(t, BlockSize, map[string]int64{"128KiB": 128 << 10, "16kB": 16 << 10, "1m": 1 << 20, "0.5K": 512}, "0.4999K")
	check(t, Duration, map[string]time.Duration{
		"30": 30 * time.Second, "2 Min": 2 * time.Minute, "1h 30m": 90 * time.Minute, "0.5d": 12 * time.Hour,
		"1w": 168 * time.Hour, "2 Weeks 1d": 360 * time.Hour,
	}, "1h30", "1:30", "1 month", "1y", "1 2s", "99999999999999999999")
}

func TestKeys(t *testing.T) {
	known := []string{"fsType", "uid", "zfs.compression"}
	for given, want := range map[string][2]string{
		" FS_type": {"fsType", "fsType"}, "zfs.compresion": {"zfs.compresion", "zfs.compression"}, "colour": {"colour", ""}, "": {}, //nolint:gocritic // the blank is the input under test
	} {
		if got := [2]string{Key(given, known), Nearest(given, known)}; got != want {
			t.Errorf("%q: %q, want %q", given, got, want)
		}
	}
}

func TestMountOptions(t *testing.T) {
	check(t, func(s string) (string, bool) {
		options := MountOptions(s)
		return strings.Join(options, "|"), len(options) > 0 && CheckMountOptions(options) == nil
	}, map[string]string{
		"hard , noatime,": "hard|noatime", "vers = 4.1": "vers=4.1", `context="a, b",ro`: `context="a, b"|ro`,
		"x-note=a b": "x-note=a b", "sloppy,a b": "sloppy|a b",
	}, "hard soft", "vers=4.1 hard", "ro, bind", "-o hard", "hard;ro", "[hard, ro]", "a\nb", "=1")
}

func TestFormattedValuesParseBack(t *testing.T) {
	for seed := range 200 {
		n := rapid.Int64Range(0, 1<<30).Example(seed)
		check(t, Size, map[string]int64{fmt.Sprintf("0%d", n): n, fmt.Sprintf("%d.5 Gi", n): n<<30 + 1<<29})
		check(t, Duration, map[string]time.Duration{fmt.Sprintf("%d min %d sec", n/60, n%60): time.Duration(n) * time.Second})
		host := netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}), int(n%33))
		check(t, NearestNetwork, map[string]netip.Prefix{fmt.Sprintf("%s/%s", host.Addr(), net.IP(net.CIDRMask(host.Bits(), 32))): host.Masked()})
		check(t, Mode, map[string]uint32{fmt.Sprintf("%O", n&0o7777): uint32(n & 0o7777)})
	}
}

func FuzzCanonicalFormsAreStable(f *testing.F) {
	for _, seed := range []string{"1.5Gi", "1h 30m", "192.0.2.1/255.0.0.0", `a = "b, c" , d`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, ok := Size(text); ok {
			check(t, Size, map[string]int64{fmt.Sprint(n): n})
		}
		if d, ok := Duration(text); ok {
			check(t, Duration, map[string]time.Duration{d.String(): d})
		}
		if p, ok := NearestNetwork(text); ok {
			check(t, Network, map[string]netip.Prefix{p.String(): p})
		}
		options := MountOptions(text)
		if again := MountOptions(strings.Join(options, ",")); !slices.Equal(options, again) {
			t.Errorf("%q becomes %q", options, again)
		}
	})
}
