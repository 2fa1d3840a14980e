# AppArmor, 32-bit programs and default limits.

# Writes an i386 program that creates a socket with socketcall(2), and exits with the result. Arguments: the file, and
# the address family and the type as two hexadecimal digits each.
write_i386_program() {
    local elf_header=7f454c46010101000000000000000000020003000100000054800408340000000000000000000000340020000100000000000000
    local program_header=010000000000000000800408008004086b0000006b0000000500000000100000
    # push 0; push TYPE; push FAMILY; ecx = esp; ebx = SYS_SOCKET; eax = socketcall; int 0x80
    local create=6a006a${3}6a${2}89e16a015b6a6658cd80
    # ebx = eax; eax = exit; int 0x80
    local exit=89c36a0158cd80
    printf '%b' "$(sed 's/../\\x&/g' <<<"$elf_header$program_header$create$exit")" >"$1"
    chmod +x "$1"
}

test_default_apparmor_profile_confines_containers_and_exec() {
    expect_contains "$(docker info -f '{{.SecurityOptions}}')" "name=apparmor"
    docker run -d --name confined --init --cap-add SYS_ADMIN --security-opt label=disable busybox sleep 1000

    local output
    output=$(docker exec confined sh -c 'cat /proc/1/attr/current /proc/self/attr/current; mount -t tmpfs none /dev/shm' 2>&1 || true)

    expect_eq "$(grep -c '^drover-default (enforce)$' <<<"$output")" 2
    expect_contains "$output" "Permission denied"
    expect_eq "$(docker inspect -f '{{.AppArmorProfile}}' confined)" drover-default
    docker stop confined
    expect_eq "$(docker wait confined)" 143
    docker rm confined
}

test_apparmor_profile_can_be_chosen_and_is_loaded_again_if_missing() {
    echo -n drover-default >/sys/kernel/security/apparmor/.remove
    local current="busybox cat /proc/self/attr/current"

    expect_eq "$(docker run --rm --security-opt apparmor=docker-default --security-opt no-new-privileges $current)" \
        "drover-default (enforce)"
    expect_eq "$(docker run --rm --privileged $current)" unconfined
    expect_contains "$(docker run --rm --security-opt apparmor=absent $current 2>&1)" "profile absent is not loaded"
}

test_32_bit_programs_create_sockets_except_af_alg() {
    local dir
    dir=$(mktemp -d)
    write_i386_program "$dir/inet" 02 01
    write_i386_program "$dir/alg" 26 05
    local both=(-v "$dir:/programs" busybox sh -c '/programs/inet; echo $?; /programs/alg; echo $?')

    # Descriptor 3, and -EACCES of AppArmor; without AppArmor, -EPERM of seccomp.
    expect_eq "$(docker run --rm "${both[@]}" | xargs)" "3 243"
    expect_eq "$(docker run --rm --security-opt apparmor=unconfined "${both[@]}" | xargs)" "255 255"
    rm -r "$dir"
}

test_soft_limit_for_open_files_is_lower_than_the_daemons() {
    expect_eq "$(docker run --rm busybox sh -c 'ulimit -Sn')" 65536
}
