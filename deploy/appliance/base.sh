# shellcheck shell=bash disable=SC2154 # build sets the variables
# The part of the appliance that comes from Debian's packages. They are unpacked, never installed, and the result is cached.

layer() { (cd "$1" && find . -mindepth 1 | LC_ALL=C sort | cpio --quiet -o -H newc -R 0:0 | zstd -q -3); }
depends() { apt-cache depends --important "$@" | sed -n 's/^ *\(Pre\)\?Depends: \([a-z]\)/\2/p' | sort -u; }
debian() { "$base/debian/$LIB/ld-linux-x86-64.so.2" --inhibit-cache --library-path "$base/debian/$LIB" "$@"; }
LIB=usr/lib/x86_64-linux-gnu

# libraries PROGRAM ROOT: copies the shared libraries of a program that the base layer lacks.
libraries() {
  local name names
  names=$(debian --list "$1" | awk '$2 == "=>" && $1 !~ /ld-linux/ { print $1 }')
  for name in $names; do [ -e "$base/system/$LIB/$name" ] || install -D "$base/debian/$LIB/$name" "$2/$LIB/$name"; done
}

# module NAME: copies a kernel module and those that it depends on.
module() {
  local path name
  path=$(grep -m 1 -E "/${1//[-_]/[-_]}\.ko" "$work/modules") || {
    grep -qE "/${1//[-_]/[-_]}\.ko" "$base"/debian/lib/modules/*/modules.builtin || echo "build: no module $1" >&2
    return 0
  }
  [ ! -e "$base/system/${path%.xz}" ] || return 0
  install -D -m 644 "$base/debian/$path" "$base/system/$path"
  # The kernel logs an error for each compressed module that busybox hands it.
  [[ $path != *.xz ]] || xz -d "$base/system/$path"
  for name in $(modinfo -F depends "$base/system/${path%.xz}" | tr , ' '); do module "$name"; done
}

# The packages of firmware.txt that this host's sources have.
firmware_packages() {
  awk '!/^#/ { gsub(",", "\n", $2); print $2 }' "$here/firmware.txt" | sort -u |
    LC_ALL=C xargs apt-cache policy | awk '/^[^ ]/ { name = $1 } $1 == "Candidate:" && $2 != "(none)" { print name }' | tr -d :
}

# Prints a line for each driver none of whose firmware packages this host's sources have.
unavailable_firmware() {
  local available name packages effect
  available=$(firmware_packages)
  while read -r name packages effect; do
    grep -qxE "${packages//,/|}" <<< "$available" || echo "$effect: $name needs ${packages/,/ or } from non-free-firmware"
  done < <(grep -v '^#' "$here/firmware.txt")
}

# has_e830_segment FILE: whether a firmware package of ice has a segment of type 0x17.
has_e830_segment() {
  local offset
  words() { od -An -v -t u4 --endian=little -j "$2" -N $((4 * $3)) "$1" | xargs; }
  for offset in $(words "$1" 8 "$(words "$1" 4 1)"); do [ "$(words "$1" "$offset" 1)" != $((0x17)) ] || return 0; done
  return 1
}

# Copies the firmware files that the drivers name, and prints a warning for each driver that gets none.
firmware() {
  local name packages effect file count ice=$base/system/usr/lib/firmware/intel/ice/ddp/ice.pkg
  while read -r name packages effect; do
    count=0
    while read -r file; do
      [ -f "$base/debian/lib/firmware/$file" ] || continue
      install -D -m 644 "$base/debian/lib/firmware/$file" "$base/system/usr/lib/firmware/$file"
      count=$((count + 1))
    done < <(find "$base/system/usr/lib/modules" -name "$name.ko" -exec modinfo -F firmware {} +)
    [ $count -gt 0 ] || echo "build: warning: $effect: $name needs ${packages/,/ or } from non-free-firmware"
  done < <(grep -v '^#' "$here/firmware.txt")
  [ ! -e "$ice" ] || has_e830_segment "$ice" ||
    echo "build: note: Intel E830 cards will run in safe mode, with one queue: they need firmware-intel-misc from bookworm-backports"
}

prepare_base() {
  local image packages name system
  image=$(depends "$kernel" | grep '^linux-image') || fail "$kernel is not a kernel metapackage; run apt-get update, or use --kernel"
  mapfile -t packages < <(depends chrony xfsprogs grub-common | grep '^lib' | grep -vE 'icu|fuse|freetype|efi')
  mapfile -t packages < <(depends --recurse "${packages[@]}" | grep '^lib'; printf '%s\n' "${packages[@]}")
  packages+=("$image" busybox-static ca-certificates chrony xfsprogs grub-common grub-pc-bin grub-efi-amd64-bin)
  mapfile -t -O ${#packages[@]} packages < <(firmware_packages)
  (cd "$work" && apt-get download --print-uris "${packages[@]}") | cut -d ' ' -f 2 | sort -u > "$work/packages.txt"
  base=$cache/base-$(cat "$work/packages.txt" "$here"/{base.sh,modules.txt,firmware.txt,lease} | sha256sum | cut -c 1-16)
  system=$base/system
  [ ! -e "$base/packages.txt" ] || { cat "$base/warnings.txt" >&2; return 0; }

  rm -rf "$cache"/base-????????????????
  mkdir -p "$cache/debs" "$base"/{debian,system}/usr/{bin,sbin,lib} "$system"/{boot,data,dev,etc/ssl/certs,lib64,proc,run,sys,tmp}
  for name in bin sbin lib; do ln -s usr/$name "$base/debian/$name"; ln -s usr/$name "$system/$name"; done
  (cd "$cache/debs" && apt-get download -qq "${packages[@]}")
  # Debian 12's firmware-misc-nonfree has an older ice.pkg than firmware-intel-misc, which is therefore unpacked last.
  while read -r name; do
    dpkg-deb --fsys-tarfile "$cache/debs/$name" | tar -x --keep-directory-symlink -C "$base/debian"
  done < <(sed '/^firmware-intel-misc_/d' "$work/packages.txt"; sed -n '/^firmware-intel-misc_/p' "$work/packages.txt")

  cp "$base/debian/bin/busybox" "$here/lease" "$system/usr/bin"
  for name in arping ip modprobe udhcpc; do ln -s ../bin/busybox "$system/usr/sbin/$name"; done
  ln -s busybox "$system/usr/bin/sh"
  cp "$base/debian/$LIB/ld-linux-x86-64.so.2" "$system/lib64"
  for name in chronyd mkfs.xfs xfs_repair; do
    cp "$base/debian/sbin/$name" "$system/usr/sbin"; libraries "$system/sbin/$name" "$system"
  done
  cat "$base"/debian/usr/share/ca-certificates/mozilla/*.crt > "$system/etc/ssl/certs/ca-certificates.crt"
  printf '%s:*:%s::/:/nonexistent\n' root 0:0 _chrony 998:998 corelog 999:999 > "$system/etc/passwd"
  ln -s ../run/hosts ../run/resolv.conf "$system/etc"
  cp "$work/packages.txt" "$system/etc/corelog-appliance"
  (cd "$base/debian" && cp --parents usr/share/doc/*/copyright usr/lib/modules/*/modules.{builtin*,order} "$system")

  (cd "$base/debian" && find usr/lib/modules -name '*.ko*') > "$work/modules"
  while read -r name; do module "$name"; done < <(sed 's/#.*//' "$here/modules.txt" | xargs -n 1)
  firmware | tee "$base/warnings.txt" >&2
  depmod -b "$system" "${image#linux-image-}"
  layer "$system" > "$base/layer.zst"

  local grub=(part_gpt fat tar normal linux loadenv probe regexp test echo sleep reboot)
  debian "$base/debian/usr/bin/grub-mkimage" -d "$base/debian/usr/lib/grub/i386-pc" -O i386-pc -p '(,gpt2)/grub' \
    -o "$base/core.img" biosdisk serial "${grub[@]}"
  debian "$base/debian/usr/bin/grub-mkimage" -d "$base/debian/usr/lib/grub/x86_64-efi" -O x86_64-efi -p /grub \
    -o "$base/core.efi" efi_gop "${grub[@]}"
  cp "$work/packages.txt" "$base"
}
