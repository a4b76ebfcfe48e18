using System.Buffers;
using Microsoft.AspNetCore.Http;
using RaftKv.Backup;
using RaftKv.Contracts;
using RaftKv.Node.Calls;
using RaftKv.Node.Services;
using RaftKv.Node.Web;

namespace RaftKv.Node.Http;

/// <summary>POST /v1/admin/backup: one <see cref="BackupQuestion"/>, and its <see cref="BackupPage"/>.</summary>
internal sealed class BackupEndpoint(Backups backups, BodyReader bodies, Limits limits)
{
    /// <summary>Throws <see cref="ApiException"/>.</summary>
    public async Task HandleAsync(HttpContext http)
    {
        Caller caller = http.Caller(limits);
        backups.Admit(caller);
        BackupPage page = await backups.AskAsync(caller, await bodies.ReadDocumentAsync(http.Request, caller.Deadline));
        ArraySegment<byte> body = page.Encode();
        page.ReturnPiece();
        await ApiResponse.WriteBytesAsync(http, body, ApiBody.Bytes.MediaType);
        ArrayPool<byte>.Shared.Return(body.Array!);
    }
}
