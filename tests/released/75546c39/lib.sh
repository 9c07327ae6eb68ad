# shellcheck shell=bash
# Adds fork networks, quotas and a bucket to the description of the earlier samples.
# shellcheck source=tests/released/938f79d/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../938f79d/lib.sh"

describe_all() {
  describe
  for path in net/up net/ada net/bob; do describe_repository $path; done
  admin repo share net/up | grep -ow 'on\|off\|true\|false'
  admin repo share net/ada | grep -ow 'on\|off\|true\|false'
  curl -sf "$url/api/repositories/net/bob/-/quota" | grep -ow 52428800
}
