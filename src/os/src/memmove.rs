//! `memcpy` and `memmove` for musl on x86-64, with SSE2, which every such processor has.
//!
//! musl's versions use `rep movs` for every length, which has a high startup cost although most copies are short. They
//! also copy byte by byte if source and destination are equal, as happens in each read of rustls. The linker finds the
//! symbols here first, and uses them instead.
//!
//! They are in assembly because the compiler turns copies that are written in Rust into calls of `memcpy`. The tests
//! build them with any C library, under a name of their own.

// SAFETY: the function keeps the C calling convention, and touches only the `len` bytes at `from` and at `to`. Each
// byte is loaded before a store can reach it.
#![allow(unsafe_code)]

std::arch::global_asm!(
    ".pushsection .text.ottla_memmove,\"ax\",@progbits",
    ".p2align 6",
    ".globl ottla_memmove",
    ".type ottla_memmove,@function",
    ".if {replaces_musl}",
    ".globl memcpy, memmove",
    ".type memcpy,@function",
    ".type memmove,@function",
    "memcpy:",
    "memmove:",
    ".endif",
    // rdi: to, rsi: from, rdx: len. Returns `to`.
    "ottla_memmove:",
    ".cfi_startproc",
    "mov rax, rdi",
    // Up to 256 bytes are loaded from both ends, in pieces that may overlap, and then stored.
    "cmp rdx, 16",
    "jb .Lbelow_16",
    "movups xmm0, [rsi]",
    "movups xmm7, [rsi + rdx - 16]",
    "cmp rdx, 32",
    "jbe .Lstore_32",
    "movups xmm1, [rsi + 16]",
    "movups xmm6, [rsi + rdx - 32]",
    "cmp rdx, 64",
    "jbe .Lstore_64",
    "movups xmm2, [rsi + 32]",
    "movups xmm3, [rsi + 48]",
    "movups xmm4, [rsi + rdx - 64]",
    "movups xmm5, [rsi + rdx - 48]",
    "cmp rdx, 128",
    "jbe .Lstore_128",
    "cmp rdx, 256",
    "ja .Llong",
    "movups xmm8, [rsi + 64]",
    "movups xmm9, [rsi + 80]",
    "movups xmm10, [rsi + 96]",
    "movups xmm11, [rsi + 112]",
    "cmp rdx, 192",
    "jbe .Lstore_192",
    "movups xmm12, [rsi + 128]",
    "movups xmm13, [rsi + 144]",
    "movups xmm14, [rsi + 160]",
    "movups xmm15, [rsi + 176]",
    "movups [rdi + 128], xmm12",
    "movups [rdi + 144], xmm13",
    "movups [rdi + 160], xmm14",
    "movups [rdi + 176], xmm15",
    ".Lstore_192:",
    "movups [rdi + 64], xmm8",
    "movups [rdi + 80], xmm9",
    "movups [rdi + 96], xmm10",
    "movups [rdi + 112], xmm11",
    ".Lstore_128:",
    "movups [rdi + 32], xmm2",
    "movups [rdi + 48], xmm3",
    "movups [rdi + rdx - 64], xmm4",
    "movups [rdi + rdx - 48], xmm5",
    ".Lstore_64:",
    "movups [rdi + 16], xmm1",
    "movups [rdi + rdx - 32], xmm6",
    ".Lstore_32:",
    "movups [rdi], xmm0",
    "movups [rdi + rdx - 16], xmm7",
    ".Lreturn:",
    "ret",
    ".Lbelow_16:",
    "cmp edx, 8",
    "jb .Lbelow_8",
    "mov rcx, [rsi]",
    "mov rsi, [rsi + rdx - 8]",
    "mov [rdi], rcx",
    "mov [rdi + rdx - 8], rsi",
    "ret",
    ".Lbelow_8:",
    "cmp edx, 4",
    "jb .Lbelow_4",
    "mov ecx, [rsi]",
    "mov esi, [rsi + rdx - 4]",
    "mov [rdi], ecx",
    "mov [rdi + rdx - 4], esi",
    "ret",
    ".Lbelow_4:",
    "test edx, edx",
    "jz .Lreturn",
    "mov ecx, edx",
    "shr ecx, 1",
    "movzx r8d, byte ptr [rsi]",
    "movzx r9d, byte ptr [rsi + rcx]",
    "movzx esi, byte ptr [rsi + rdx - 1]",
    "mov [rdi], r8b",
    "mov [rdi + rcx], r9b",
    "mov [rdi + rdx - 1], sil",
    "ret",
    // The first and the last 64 bytes wait in xmm0 to xmm7, while a loop moves the aligned blocks between them. rcx is
    // the offset of the current block from `to`.
    ".Llong:",
    "mov r8, rdi",
    "sub r8, rsi",
    "jz .Lreturn",
    "cmp r8, rdx",
    "jb .Lbackward",
    "lea rcx, [rdi + 64]",
    "and rcx, -64",
    "sub rcx, rdi",
    // From 2 KiB on `rep movs` is faster than the loop, unless the source begins just after `to`.
    "cmp rdx, 2048",
    "jb .Lforward",
    "neg r8",
    "cmp r8, 64",
    "jb .Lforward",
    "add rsi, rcx",
    "add rdi, rcx",
    "neg rcx",
    "add rcx, rdx",
    "shr rcx, 3",
    "rep movsq",
    "mov rdi, rax",
    "jmp .Lstore_128",
    ".Lforward:",
    "lea r8, [rdx - 64]",
    ".p2align 4",
    ".Lnext_block:",
    "movups xmm8, [rsi + rcx]",
    "movups xmm9, [rsi + rcx + 16]",
    "movups xmm10, [rsi + rcx + 32]",
    "movups xmm11, [rsi + rcx + 48]",
    "movaps [rdi + rcx], xmm8",
    "movaps [rdi + rcx + 16], xmm9",
    "movaps [rdi + rcx + 32], xmm10",
    "movaps [rdi + rcx + 48], xmm11",
    "add rcx, 64",
    "cmp rcx, r8",
    "jb .Lnext_block",
    "jmp .Lstore_128",
    // `to` lies within the source, so copy backwards. rcx is the offset of a block's end.
    ".Lbackward:",
    "lea rcx, [rdi + rdx]",
    "and rcx, -64",
    "sub rcx, rdi",
    ".p2align 4",
    ".Lprevious_block:",
    "movups xmm8, [rsi + rcx - 16]",
    "movups xmm9, [rsi + rcx - 32]",
    "movups xmm10, [rsi + rcx - 48]",
    "movups xmm11, [rsi + rcx - 64]",
    "movaps [rdi + rcx - 16], xmm8",
    "movaps [rdi + rcx - 32], xmm9",
    "movaps [rdi + rcx - 48], xmm10",
    "movaps [rdi + rcx - 64], xmm11",
    "sub rcx, 64",
    "cmp rcx, 64",
    "ja .Lprevious_block",
    "jmp .Lstore_128",
    ".cfi_endproc",
    ".size ottla_memmove, . - ottla_memmove",
    ".popsection",
    replaces_musl = const cfg!(target_env = "musl") as u8,
);

#[cfg(test)]
mod tests {
    use rustix::mm::{MapFlags, MprotectFlags, ProtFlags, mmap_anonymous, mprotect, munmap};
    use std::sync::LazyLock;

    unsafe extern "C" {
        fn ottla_memmove(to: *mut u8, from: *const u8, len: usize) -> *mut u8;
    }

    static PATTERN: LazyLock<Vec<u8>> = LazyLock::new(|| (0..8192).map(|at| (at % 251) as u8).collect());

    /// Copies a range within `bytes`, and checks the entire buffer afterwards.
    fn check(bytes: &mut [u8], from: usize, to: usize, len: usize) {
        assert!(from.max(to) + len <= bytes.len());
        let before = &PATTERN[..bytes.len()];
        bytes.copy_from_slice(before);
        let start = bytes.as_mut_ptr();
        // SAFETY: both ranges lie within `bytes`.
        let returned = unsafe { ottla_memmove(start.add(to), start.add(from), len) };
        assert_eq!(returned, start.wrapping_add(to));
        assert!(bytes[to..to + len] == before[from..from + len], "{len} bytes from {from} to {to}");
        assert!(bytes[..to] == before[..to], "before {len} bytes from {from} to {to}");
        assert!(bytes[to + len..] == before[to + len..], "behind {len} bytes from {from} to {to}");
    }

    #[test]
    fn every_length_arrives_at_every_alignment_whatever_the_overlap() {
        let few_alignments = (0..=330).chain(2040..2060).flat_map(|len| [(len, len % 64), (len, len * 7 % 64)]);
        let all_alignments = [257, 320, 321, 2049].into_iter().flat_map(|len| (0..64).map(move |shift| (len, shift)));
        for (len, shift) in few_alignments.chain(all_alignments) {
            let (mut bytes, to) = (vec![0; 3 * len + 200], len + 65 + shift);
            for distance in [0, 1, 16, 63, 64, 65, len.saturating_sub(1), len] {
                check(&mut bytes, to - distance, to, len);
                check(&mut bytes, to + distance, to, len);
            }
        }
    }

    #[test]
    fn nothing_is_read_or_written_beyond_either_end() {
        const PAGE: usize = 4096;
        let (nowhere, usable) = (std::ptr::null_mut(), MprotectFlags::READ | MprotectFlags::WRITE);
        // SAFETY: the mapping is new, and only its middle page is used. A touch of the other two ends the process.
        let (pages, page) = unsafe {
            let pages = mmap_anonymous(nowhere, 3 * PAGE, ProtFlags::empty(), MapFlags::PRIVATE).unwrap();
            mprotect(pages.byte_add(PAGE), PAGE, usable).unwrap();
            (pages, std::slice::from_raw_parts_mut(pages.byte_add(PAGE).cast::<u8>(), PAGE))
        };
        for len in (0..=330).chain(2040..2120).chain(PAGE - 70..=PAGE) {
            check(page, 0, PAGE - len, len);
            check(page, PAGE - len, 0, len);
        }
        // SAFETY: `page` is not used again.
        unsafe { munmap(pages, 3 * PAGE) }.unwrap();
    }
}
