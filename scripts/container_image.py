"""Builds an image with buildah, and runs it in namespaces without a container engine. Needs root."""
import contextlib
import json
import os
import shutil
import signal
import subprocess
from pathlib import Path
from typing import Iterator

from local_cluster import wait_for

# Runs as process 1 of the new namespaces, with which the mounts end.
PREPARE = """
root=$1 mode=$2
shift 2
ip link set lo up
mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
for device in null zero random urandom; do
  touch "$root/dev/$device"
  mount --bind "/dev/$device" "$root/dev/$device"
done
while [ "$1" != -- ]; do
  mount --bind "$1" "$root$2"
  shift 2
done
shift
mount -o "remount,bind,$mode" "$root"
exec "$@"
"""


class Image:
    """Builds the Dockerfile of `context` on the system in `base`. All files stay in `directory`."""

    def __init__(self, directory: Path, context: Path, base: Path, build_arguments: list[str]) -> None:
        self.directory = directory
        empty = self._buildah("from", "scratch")
        self._buildah("add", empty, base, "/")
        self._buildah("commit", "--rm", empty, "localhost/base")
        # The machine's micromamba stands in for its image, so that nothing is pulled.
        (directory / "micromamba/bin").mkdir(parents=True)
        shutil.copy(shutil.which("micromamba") or "micromamba", directory / "micromamba/bin")
        # The OCI format has no health check.
        self._buildah("bud", "--isolation=chroot", "--format=docker", "--pull-never", "--tag=localhost/repotxn",
                      f"--build-context=mambaorg/micromamba:2={directory}/micromamba",
                      *(f"--build-arg={one}" for one in ["BASE=localhost/base", *build_arguments]), context)
        self.config = json.loads(self._buildah("inspect", "--type=image", "localhost/repotxn"))["Docker"]["config"]
        self.root = Path(self._buildah("mount", self._buildah("from", "--pull-never", "localhost/repotxn")))

    def _buildah(self, *arguments: str | Path) -> str:
        # A file, so that a long build can be watched.
        log = self.directory / f"buildah-{arguments[0]}.log"
        with log.open("w") as output:
            done = subprocess.run(["buildah", "--storage-driver=vfs", f"--root={self.directory}/storage",
                                   f"--runroot={self.directory}/run", *arguments], stdin=subprocess.DEVNULL,
                                  stdout=output, stderr=subprocess.PIPE, errors="replace", check=False)
        text = log.read_text(errors="replace")
        if done.returncode != 0:
            raise RuntimeError(f"buildah {arguments[0]} failed:\n{text[-8000:]}{done.stderr}")
        return text.strip()

    def layer_sizes(self) -> list[int]:
        """In bytes without compression, the base first."""
        manifest = json.loads(self._buildah("inspect", "--type=image", "localhost/repotxn"))["Manifest"]
        return [layer["size"] for layer in json.loads(manifest)["layers"]]


class Container:
    """The image's entry point, as process 1 and with a network of its own. `mounts` maps its paths to the host's."""

    def __init__(self, image: Image, user: str, mounts: dict[str, Path], read_only: bool) -> None:
        self.image, self.log = image, image.directory / "container.log"
        self._enter = ["setpriv", "--no-new-privs", "chroot", f"--userspec={user}", "--groups=", str(image.root),
                       "/usr/bin/env", "-i", *image.config["Env"]]
        with self.log.open("w") as log:
            self._unshare = subprocess.Popen(
                ["unshare", "--pid", "--mount", "--net", "--fork", "sh", "-ec", PREPARE, "sh", str(image.root),
                 "ro" if read_only else "rw", *(word for at, source in mounts.items() for word in (str(source), at)),
                 "--", *self._enter, *image.config["Entrypoint"], *(image.config.get("Cmd") or [])],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def first_process(self) -> int | None:
        """The host's id of the container's process 1, while there is one."""
        if self._unshare.poll() is not None:
            return None
        found = subprocess.run(["pgrep", "-P", str(self._unshare.pid)], capture_output=True, check=False).stdout
        return int(found) if found else None

    def in_network(self) -> list[str]:
        """The start of a command that runs a program of the host in the container's network."""
        return ["nsenter", f"--target={self.first_process()}", "--net"]

    def is_healthy(self) -> bool:
        command = [*self.in_network(), "--mount", "--pid", *self._enter, *self.image.config["Healthcheck"]["Test"][1:]]
        return subprocess.run(command, capture_output=True, check=False).returncode == 0

    def starts(self) -> bool:
        """Waits until the server listens or has exited."""
        wait_for("starting", lambda: self._unshare.poll() is not None or "listening on" in self.log.read_text(), 60)
        return self._unshare.poll() is None

    def stop(self, number: int = signal.SIGTERM) -> int:
        """Signals process 1, unless it has ended, and returns its exit status."""
        if pid := self.first_process():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        wait_for("stopping", lambda: self._unshare.poll() is not None, 60)
        return self._unshare.wait()


@contextlib.contextmanager
def running(image: Image, user: str, mounts: dict[str, Path], read_only: bool = False) -> Iterator[Container]:
    container = Container(image, user, mounts, read_only)
    try:
        yield container
    except RuntimeError as error:
        raise RuntimeError(f"{error}\nThe container's output:\n{container.log.read_text()}") from error
    finally:
        container.stop(signal.SIGKILL)
